# A small cluster for real data: 9 pods, 1,060 GiB of volumes, and room for about 487 GiB of objects.
# It survives the loss of two storage volumes. Add `backup` and `alerts`.
storage:
  size: 250Gi
  replicas: 4
  profile: 2+2
meta:
  size: 20Gi
