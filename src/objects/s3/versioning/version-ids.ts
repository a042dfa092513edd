/** Version ids in S3 requests and responses. */
import { isNullVersion, type ObjectHead } from '../../metadata/index.ts'
import type { HeaderList } from '../response.ts'
import type { S3Request } from '../request.ts'

/** S3's id for a version written while versioning was not enabled. */
export const NULL_VERSION = 'null'
export const idOf = (head: ObjectHead): string => (isNullVersion(head) ? NULL_VERSION : head.version)

/** Returns the request's `versionId`, or undefined for the current version. */
export const requestedVersion = ({ parameters }: Pick<S3Request, 'parameters'>): string | undefined =>
  parameters.get('versionId') || undefined

export const versionHeaders = (version: string | undefined): HeaderList =>
  version === undefined ? [] : [['x-amz-version-id', version]]

/** S3 omits `x-amz-version-id` from the response to a write of a null version. */
export const newVersionHeaders = ({ version }: { readonly version?: string | undefined }): HeaderList =>
  versionHeaders(version === NULL_VERSION ? undefined : version)
