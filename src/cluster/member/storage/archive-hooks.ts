/** What a member and its continuous backup (`ops/archive`) know of each other. */
import type { Done, Failure, GroupId, MemberId } from '../../../platform/base/index.ts'
import type { Engine } from '../../../storage/engine/index.ts'
import type { WriteAheadLog } from '../../../storage/wal/index.ts'
import type { Identity } from '../members/identity.ts'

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
   * Stops this server when an empty one asks for the archive, as in an overlapping deploy without a volume. Default:
   * false, which refuses the other server.
   */
  readonly handOver?: boolean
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

/** The points at which a member waits for its archive. */
export interface ArchiveHooks {
  /** The directory is locked, and its WAL is about to be opened. */
  readonly beforeOpen: (done: Done<void>) => void
  /** Returns the WAL that all replicas use. */
  readonly tapLog: (log: WriteAheadLog) => WriteAheadLog
  /** An available space is about to change other than by its log. It calls `onMerged` once it has, or has given up. */
  readonly beforeMerge: (proceed: (onMerged: () => void) => void) => void
  /** The only member is about to add another. It calls the result once that proposal has completed. */
  readonly beforeGrowth: (deadlineMs: number, done: Done<() => void>) => void
  /** The replicas have closed, so nothing more is applied or acknowledged. The WAL and the engine are still open. */
  readonly beforeClose: (proceed: () => void) => void
}

export type LocalReplica = { readonly group: GroupId; readonly replica: bigint }

/** What the archive reads from a member. All but `catchUp` also work after the replicas have closed. */
export interface ArchiveSource {
  readonly engine: Pick<Engine, 'appliedIndex' | 'openSnapshot'>
  readonly recovered: WriteAheadLog['recovered']
  readonly clusterKey: Uint8Array
  identity(): Identity
  /** Records in the identity whether the directory has an archive, so that a start without `backup` notices. */
  setArchived(isArchived: boolean, done: Done<void>): void
  /** The cluster's random identity in hex, once it has one. */
  storeId(): string | undefined
  /** Whether the feature level allows `skip`, or is about to. Otherwise the error that says how to raise it. */
  level(): 'reached' | 'rising' | Failure
  /** The replicas on this server that are not being deleted. */
  replicas(): readonly LocalReplica[]
  /** The highest revision of the open replicas. */
  revision(): number
  /** Whether this server is the only member, also in the entries that it has yet to apply. */
  isAlone(): boolean
  isRemoved(member: MemberId): boolean
  isDiskFull(): boolean
  /** Applies every write that was acknowledged before the call, and calls back with the other members' addresses. */
  catchUp(deadlineMs: number, done: Done<readonly string[]>): void
}
