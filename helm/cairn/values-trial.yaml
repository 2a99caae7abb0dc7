# The smallest cluster, to try Cairn: 7 pods, 45 GiB of volumes, and room for about 19 GiB of objects.
# It survives the loss of one volume, and without the controller needs no rights outside its namespace.
storage:
  size: 10Gi
  replicas: 3
  profile: 2+1
meta:
  size: 5Gi
gateway:
  replicas: 1
zones:
  readNodeLabel: false
