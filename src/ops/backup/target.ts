/**
 * The storage interface for backups: bytes under names, as in a directory or an S3 bucket.
 *
 * A delete or create-if-absent never takes effect more than `MAX_EFFECT_DELAY_MS` after the call (`deadlines.ts`), which makes it
 * safe to take over a paused command's lock. Other late puts are harmless.
 */
export interface Target {
  /** Resolves with undefined if the name does not exist. */
  get(name: string): Promise<Uint8Array | undefined>
  /**
   * Writes atomically and durably, replacing any earlier value. With `new` it is create-if-absent: it resolves with
   * false if the name exists, and exactly one of several concurrent calls succeeds.
   */
  put(name: string, bytes: Uint8Array, only?: 'new'): Promise<boolean>
  /** Lists all names under a prefix, in any order. */
  list(prefix: string): Promise<readonly Stored[]>
  /** Deleting a missing name is not an error. */
  delete(name: string): Promise<void>
  /** Deletes temporary files left by interrupted puts of names that match `isOwn`. Only the lock holder may call it. */
  readonly removeUnfinished?: (isOwn: (name: string) => boolean) => Promise<void>
  readonly processes?: Processes
}

/** Lets a target on a local file system prove that the holder of its lock has exited. */
export interface Processes {
  /** Identifies this process, or returns undefined if other machines may write to the target too. */
  self(): string | undefined
  /** True only if the process that `self` identified has certainly exited. */
  hasExited(process: string): boolean
}

export const MAX_EFFECT_DELAY_MS = 60_000

export type Stored = { readonly name: string; readonly sizeBytes: number }
