/**
 * A place for backups is anything that stores bytes under names. The command supplies a directory, and the simulator a
 * store that fails.
 *
 * No call that deletes something, or stores it only if it is new, takes effect more than `LATEST_MS` after it was made
 * (`limits.ts`). So whoever takes over the lock of a command that was paused need not fear what that one still does.
 * Other content does no harm if it comes late.
 */
export interface Target {
  /** Resolves with undefined if there is nothing of this name. */
  get(name: string): Promise<Uint8Array | undefined>
  /**
   * Resolves once the bytes are stored for good, in the place of earlier ones. Nobody ever reads half of them. With
   * `new` it resolves with false if there is something of this name already, and of any number of simultaneous calls
   * exactly one stores its bytes.
   */
  put(name: string, bytes: Uint8Array, only?: 'new'): Promise<boolean>
  /** Lists everything whose name begins with this, in any order. */
  list(prefix: string): Promise<readonly Stored[]>
  /** It is no error if there is nothing of this name. */
  delete(name: string): Promise<void>
  /** Deletes the temporary files of interrupted puts of such names. Only the holder of the lock may call it. */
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

export const LATEST_MS = 60_000

export type Stored = { readonly name: string; readonly sizeBytes: number }
