/** What the tabs of one origin share: a store, a lock and a broadcast channel. */
import type { Store, OfflineEnvironment } from './types.ts'

export type Sharing = {
  /**
   * `begin` starts a new term, which fences the previous leader tab: its commits fail and its `overtaken` is called.
   */
  readonly store: Store & { begin(done: (term: number) => void, overtaken: () => void): void }
  /** Requests the leader lock, or steals it if `isTaken`. `lost` is called if another tab steals it. */
  readonly lock: (isTaken: boolean, held: (release: () => void) => void, lost: () => void) => () => void
  readonly channel: { post(message: unknown): void; listen(listener: (message: unknown) => void): void; close(): void }
  readonly isVisible: () => boolean
  /** Reports when the browser freezes and resumes this tab. Returns a function that unsubscribes. */
  readonly watchSleep: (asleep: () => void, awake: () => void) => () => void
}

export type TabsOptions = Omit<OfflineEnvironment, 'store' | 'onCommit'> & { readonly sharing: Sharing }
