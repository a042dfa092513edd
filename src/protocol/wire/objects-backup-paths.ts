/** The calls of `objects-backup.ts`. Every client classifies them, and most need none of their messages. */
export const OBJECT_BACKUP_PATHS = {
  /** Creates, renews or releases a backup pin, which keeps deleted objects' blobs: `PinRequest` → `PinResponse`. */
  hold: '/skein.v1.Files/Hold',
  /** Streams a backup of the object metadata space, as `Maintenance/Snapshot` does for other spaces. */
  snapshot: '/skein.v1.Files/Snapshot',
  /** Returns the first bytes of a `BlobRange`, prefixed with their CRC-32. */
  readBlob: '/skein.v1.Files/ReadBlob',
  /**
   * Uploads a blob: an `ObjectBlob`, then the content in pieces. The server acknowledges each piece with an empty
   * message, and the whole blob with a one-element blob list.
   */
  writeBlob: '/skein.v1.Files/WriteBlob',
  /** Restores one object from a backup: `RestoreObjectRequest` → `RestoreResponse`. */
  restoreFile: '/skein.v1.Files/RestoreFile',
  /**
   * Restores many small objects: a `RestoreBatch`, then any number of `BatchedObjects`, each acknowledged with an empty
   * message. The last response is `BatchResults`.
   */
  restoreBatch: '/skein.v1.Files/RestoreBatch',
  /** Restores a bucket from a backup: `RestoreBucketRequest` → `RestoreResponse`. */
  restoreBucket: '/skein.v1.Files/RestoreBucket',
  /** Restores an S3 access key from a backup: `RestoreKeyRequest` → `RestoreResponse`. */
  restoreKey: '/skein.v1.Files/RestoreKey',
  /** Records that a full backup has completed. Takes a `NoteBackupRequest`; the response is empty. */
  noteBackup: '/skein.v1.Files/NoteBackup',
} as const
