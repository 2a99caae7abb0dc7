# One pod that backs up to a volume.
dev: {enabled: true}
backup: {existingClaim: backups}
