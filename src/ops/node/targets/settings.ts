/** The settings of a backup target, and how the errors about them name them. */
import type { Variables } from '../../../platform/world/node/index.ts'
import type { StorageOptions } from './directory-target.ts'

/** All are optional. A directory ignores those of S3. */
export type TargetSettings = StorageOptions & {
  /** Default: `AWS_ENDPOINT_URL_S3` or `AWS_ENDPOINT_URL`, else AWS. */
  readonly endpoint?: string | undefined
  /** Default: `AWS_REGION` or `AWS_DEFAULT_REGION`, else us-east-1 for endpoints other than AWS. */
  readonly region?: string | undefined
  /** A file like `~/.aws/credentials`, from `--access-key-file`. */
  readonly credentialsFile?: string | undefined
  /** Default: `process.env`. */
  readonly variables?: Variables
  /** Default: the names of the library's options. */
  readonly names?: SettingNames
  /** Called once if create-if-absent is emulated, with the endpoint's host. */
  readonly onEmulation?: (host: string) => void
  /** Called when a delete only added a delete marker, because the bucket is versioned. */
  readonly onDeleteMarker?: (bucket: string, name: string) => void
}

/** What the user calls each setting: an option or a flag. */
export type SettingNames = {
  readonly endpoint: string
  readonly region: string
  /** Completes "Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or …". */
  readonly credentialsAdvice: string
}

export const OPTION_NAMES: SettingNames = {
  endpoint: 'the option `endpoint`',
  region: 'the option `region`',
  credentialsAdvice: 'pass the option `credentials`',
}
