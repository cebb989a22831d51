cluster: prod
nodes: ÿþ
