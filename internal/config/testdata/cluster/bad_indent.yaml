cluster: prod
nodes:
  node1:
   fence: []
  fence: []
 node2: {}
