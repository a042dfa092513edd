/** What is full, as data. Released clients search the message for it, so servers still write their `PHRASE`s. */
import { failure, SkeinError, type Failure } from './failure.ts'

const CODE_OF_FULL = {
  /** The server can store nothing at the moment. */
  disk: 'disk-full',
  /** Only the reserve is left, so deletions succeed. */
  'disk-reserve': 'disk-full',
  'metadata-disk': 'disk-full',
  'object-quota': 'quota-exceeded',
  /** That of an available space, which has no alarm. */
  'replica-quota': 'quota-exceeded',
} as const

/** The value of an error's `details.full`. */
export type Full = keyof typeof CODE_OF_FULL

/** The gRPC trailer and the HTTP response header that carry it. */
export const FULL_METADATA = 'skein-full'

export const parseFull = (given: unknown): Full | undefined =>
  typeof given === 'string' && Object.hasOwn(CODE_OF_FULL, given) ? (given as Full) : undefined

export const fullFailure = (full: Full, message: string, details?: Failure['details']): Failure =>
  failure(CODE_OF_FULL[full], message, { ...details, full })

/** Whether a write was rejected, without effect, by the quota or for the disk's reserve. Deletions still succeed. */
export const isStoreFull = (error: unknown): boolean =>
  error instanceof SkeinError &&
  (error.code === 'quota-exceeded' || (error.code === 'disk-full' && error.details['full'] === 'disk-reserve'))
