/** The settings of a backup target, and how the errors about them name them. */
import type { SkeinError } from '../../../platform/base/index.ts'
import type { Variables } from '../../../platform/world/node/index.ts'
import type { Addressing, CredentialsProvider } from '../../backup/index.ts'
import type { StorageOptions } from './directory-target.ts'

/** All are optional. A directory ignores those of S3. */
export type TargetSettings = StorageOptions & {
  /** Default: `AWS_ENDPOINT_URL_S3` or `AWS_ENDPOINT_URL`, else AWS. */
  readonly endpoint?: string | undefined
  /** Default: `AWS_REGION` or `AWS_DEFAULT_REGION`, else us-east-1 for endpoints other than AWS. */
  readonly region?: string | undefined
  /** Where requests name the bucket: in the path, or in the host. Default: the path, unless only the host works. */
  readonly addressing?: Addressing | undefined
  /** Default: `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`, else AWS's credentials file. */
  readonly credentials?: CredentialsProvider | undefined
  /** `native` sends `If-None-Match` without a probe. Default: `emulate`, which falls back to a slow emulation. */
  readonly createIfAbsent?: 'emulate' | 'native' | undefined
  /** For how long a request is retried after its first failure. Default: two minutes. */
  readonly retryForMs?: number | undefined
  /** Keeps a directory's calls off libuv's pool, which a hung mount would exhaust. Excludes `maxFileBytes`. */
  readonly hasOwnThreads?: boolean
  /** Closes the target: its calls reject with `cancelled`, and its requests are aborted. */
  readonly signal?: AbortSignal | undefined
  /** A file like `~/.aws/credentials`, from `--access-key-file`. */
  readonly credentialsFile?: string | undefined
  /** Default: `process.env`. */
  readonly variables?: Variables
  /** Default: the names of the library's options. */
  readonly names?: SettingNames
  /** Called once for each request that keeps failing, and is still retried. */
  readonly onRetry?: (error: SkeinError) => void
  /** Called once if create-if-absent is emulated, with the endpoint's host. */
  readonly onEmulation?: (host: string) => void
  /** Called when a delete only added a delete marker, because the bucket is versioned. */
  readonly onDeleteMarker?: (bucket: string, name: string) => void
}

/** What the user calls each setting: an option or a flag. */
export type SettingNames = {
  readonly endpoint: string
  readonly region: string
  readonly addressing: string
  /** Completes "Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or …". */
  readonly credentialsAdvice: string
}

export const OPTION_NAMES: SettingNames = {
  endpoint: 'the option `endpoint`',
  region: 'the option `region`',
  addressing: 'the option `addressing`',
  credentialsAdvice: 'pass the option `credentials`',
}
