/** The option `backup` of a server. `ops/archive/settings.ts` checks it. */

export const ARCHIVE_DEFAULTS: { readonly intervalMs: number; readonly keepMs: number } = {
  intervalMs: 1_000,
  keepMs: 7 * 86_400_000,
}

/** The options of continuous backup. Experimental. */
export type BackupOptions = {
  /** Where the archive is: `s3://BUCKET/PREFIX`, or a directory on another disk. Give each store its own. */
  readonly to: string
  /**
   * Encrypts the archive: 32 bytes, or their hex or base64, as from `skein keygen`. Only an encrypted archive has the
   * cluster key. Default: no encryption.
   */
  readonly key?: string | Uint8Array
  /**
   * Hands the store to an empty server that asks for the archive, as in an overlapping deploy without a volume. Only a
   * server of the same deployment may ask: a string names it, and `true` takes the name on Fly.io, Render, Railway,
   * Koyeb and Azure Container Apps, and is refused elsewhere. Default: false, which refuses the other server.
   */
  readonly handOver?: boolean | string
  /**
   * When a single server acknowledges a write: once the `archive` has it, which takes one upload and stops writes during
   * an outage of the target, or once its `disk` has. Default: `archive` with `handOver` or without a volume, else `disk`.
   */
  readonly acknowledge?: 'archive' | 'disk'
  /**
   * Promises that no two servers ever use the target at once, which admits one without conditional writes. It excludes
   * `handOver`. Default: false.
   */
  readonly singleWriter?: boolean
  /** The time between two uploads while there are writes. Default: 1000, minimum: 100. */
  readonly intervalMs?: number
  /** The retention: how long each moment can be restored. Default: 7 days. */
  readonly keepMs?: number
  /** The S3 endpoint. Default: `AWS_ENDPOINT_URL`, else AWS. */
  readonly endpoint?: string
  /** The S3 region. Default: `AWS_REGION`. */
  readonly region?: string
  /** Where S3 requests name the bucket: in the path, or in the host. Default: the path, unless only the host works. */
  readonly addressing?: 'path' | 'virtual'
  /**
   * Supplies S3 credentials, as the providers of the AWS SDK do. Default: `AWS_ACCESS_KEY_ID` and
   * `AWS_SECRET_ACCESS_KEY`, else AWS's credentials file.
   */
  readonly credentials?: () => Promise<BackupCredentials>
  /** The records that must follow an image before the next. Tests lower it. @internal */
  readonly minImageBytes?: number
}

/** S3 credentials, in the shape of the AWS SDK's. */
export type BackupCredentials = {
  /** The access key's id. */
  readonly accessKeyId: string
  /** Its secret. */
  readonly secretAccessKey: string
  /** The token of temporary credentials. */
  readonly sessionToken?: string | undefined
  /** When they expire. The function is called again shortly before. */
  readonly expiration?: Date | undefined
}
