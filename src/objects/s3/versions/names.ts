/** How requests and answers of S3's API name versions. */
import type { ObjectHead } from '../../metadata/index.ts'
import { isNullVersion } from '../../metadata/index.ts'
import type { Fields } from '../answer.ts'
import type { Ask } from '../ask.ts'

/** What S3 calls a version that was written while its bucket kept none. */
export const NULL_VERSION = 'null'
export const idOf = (head: ObjectHead): string => (isNullVersion(head) ? NULL_VERSION : head.version)

/** Returns the version that a request names, or undefined for the current one. */
export const versionIn = ({ parameters }: Pick<Ask, 'parameters'>): string | undefined =>
  parameters.get('versionId') || undefined

export const versionFields = (version: string | undefined): Fields =>
  version === undefined ? [] : [['x-amz-version-id', version]]

/** S3 does not name a version that was written while the bucket keeps none. */
export const newVersionFields = ({ version }: { readonly version?: string | undefined }): Fields =>
  versionFields(version === NULL_VERSION ? undefined : version)
