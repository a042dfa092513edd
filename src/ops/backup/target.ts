/**
 * The storage interface for backups: bytes under names, as in a directory or an S3 bucket.
 *
 * A delete or create-if-absent never takes effect more than `MAX_EFFECT_DELAY_MS` after the call (`deadlines.ts`), which makes it
 * safe to take over a paused command's lock. Other late puts are harmless.
 */
export interface Target {
  /** Reads a stored file. Resolves with undefined if there is none of that name. */
  get(name: string, attempt?: TargetAttempt): Promise<Uint8Array | undefined>
  /**
   * Writes atomically and durably, replacing any earlier value. With `new` it is create-if-absent: it resolves with
   * false if the name exists, and exactly one of several concurrent calls succeeds.
   */
  put(name: string, bytes: Uint8Array, only?: 'new', attempt?: TargetAttempt): Promise<boolean>
  /** Lists the names under a prefix that ends with a slash: in lexicographic order with a `range`, else in any. */
  list(prefix: string, range?: ListRange, attempt?: TargetAttempt): Promise<readonly Stored[]>
  /** Deletes a stored file. It is not an error if there is none of that name. */
  delete(name: string, attempt?: TargetAttempt): Promise<void>
  /**
   * Deletes temporary files that interrupted puts left, for names that match `isOwn`. Call it only under the backup
   * lock. It searches `directories`, by default those of a backup.
   */
  readonly removeUnfinished?: (isOwn: (name: string) => boolean, directories?: readonly string[]) => Promise<void>
  readonly processes?: Processes
  /** Whether the storage itself has an atomic create-if-absent. It finds out with a file that it then deletes. */
  readonly hasConditionalWrites?: (attempt?: TargetAttempt) => Promise<boolean>
  /** Only a directory has this. Resolves with the device that it is on, which an unmount changes. */
  readonly device?: (attempt?: TargetAttempt) => Promise<number>
  /** Names a piece by its content, in 64 hex digits. The default is its SHA-256. */
  readonly pieceId?: (bytes: Uint8Array) => string
}

/** Lets a caller that retries by itself watch a call, and give it up. */
export type TargetAttempt = {
  readonly signal: AbortSignal
  readonly onProgress: () => void
  /** Whether an earlier attempt has stalled, so that this one needs a new connection. */
  readonly followsStall?: boolean
}

/** Lets a backup directory on a local file system prove that the process holding its lock has exited. */
export interface Processes {
  /** Identifies this process, or returns undefined if other machines may write to the target too. */
  self(): string | undefined
  /** True only if `process`, an identifier from `self`, has certainly exited. */
  hasExited(process: string): boolean
}

export const MAX_EFFECT_DELAY_MS = 60_000

/** For how long commands outlast a storage service that is overloaded or restarting. */
export const RETRY_FOR_MS = 120_000

export type Stored = { readonly name: string; readonly sizeBytes: number }

/** The first `limit` names that sort after the whole name `after`. */
export type ListRange = { readonly after?: string | undefined; readonly limit?: number | undefined }

/** Applies a range to a complete listing. */
export function inRange(files: readonly Stored[], range: ListRange | undefined): readonly Stored[] {
  if (range === undefined) return files
  const { after = '', limit } = range
  const later = files.filter(({ name }) => name > after)
  return later.toSorted((a, b) => (a.name < b.name ? -1 : 1)).slice(0, limit)
}
