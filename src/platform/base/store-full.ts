/** Tells a store that accepts only deletions from one that accepts no write for a while. */
import { PHRASE } from './error-phrases.ts'
import { SkeinError } from './failure.ts'

/** Whether a write was rejected, without effect, by the quota or for the disk's reserve. Deletions still succeed. */
export const isStoreFull = (error: unknown): boolean =>
  error instanceof SkeinError &&
  (error.code === 'quota-exceeded' || (error.code === 'disk-full' && error.message.includes(PHRASE.diskReserve)))
