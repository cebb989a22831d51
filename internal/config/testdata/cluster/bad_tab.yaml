cluster: prod
nodes:
  node1:
	foo: 1
