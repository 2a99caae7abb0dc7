# A cluster for seven or more machines: 13 pods, 7.3 TiB of volumes, and room for about 4.5 TiB of objects.
# It survives the loss of two storage pods, and rebuilds the shards of one on the others. Add `backup` and `alerts`,
# and give meta.storageClass a class of SSDs.
storage:
  size: 1Ti
  replicas: 7
  profile: 4+2
  resources:
    requests: {cpu: 500m, memory: 1Gi}
    limits: {memory: 2Gi}
meta:
  size: 100Gi
  resources:
    requests: {cpu: "1", memory: 2Gi}
    limits: {memory: 4Gi}
gateway:
  replicas: 3
  resources:
    requests: {cpu: "1", memory: 1Gi}
    limits: {memory: 2Gi}
