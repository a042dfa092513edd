/** The object metadata store as the S3 API uses it: failures are S3 errors, including authorization errors. */
import type { SpaceStore } from '../metadata/index.ts'
import type { S3Error } from './errors.ts'

export type Store = SpaceStore<S3Error>
