/**
 * Serializes commits to local storage. Commits queued meanwhile are merged into one, and fail if their predecessor
 * fails. Otherwise the stored cache could miss an update that the client would never pull again.
 */
import type { Records } from './records.ts'
import type { Store } from './types.ts'

type QueuedCommit = { readonly changes: Parameters<Store['commit']>[0]; readonly done: Parameters<Store['commit']>[1] }

export function withCommitQueue(store: Store): Store {
  /** The commits in flight to local storage. */
  let sent: readonly QueuedCommit[] = []
  let waiting: QueuedCommit[] = []

  const next = (): void => {
    sent = waiting
    waiting = []
    if (sent.length > 0) store.commit(mergeCommits(sent), onCommitted)
  }
  const onCommitted = (isStored: boolean | undefined): void => {
    const given = sent
    const remaining = isStored === true ? [] : waiting
    if (isStored !== true) waiting = []
    // A commit started from a completion callback stays queued until all callbacks of this commit have run.
    for (const { done } of given) done(isStored)
    for (const { done } of remaining) done(false)
    next()
  }
  /**
   * Submits the queued commits merged with those in flight, so that a later commit is never stored without an earlier
   * one.
   */
  const flush = (): void => {
    const rest = waiting
    waiting = []
    if (rest.length === 0) return
    store.commit(mergeCommits([...sent, ...rest]), (isStored) => {
      for (const { done } of rest) done(isStored)
    })
  }
  return {
    kept: store.kept,
    load: (done) => store.load(done),
    commit(changes, done) {
      waiting.push({ changes, done })
      if (sent.length === 0) next()
    },
    clear(done) {
      flush()
      store.clear(done)
    },
    close(done) {
      flush()
      store.close(done)
    },
  }
}

function mergeCommits(all: readonly QueuedCommit[]): QueuedCommit['changes'] {
  const records: Records = new Map()
  for (const { changes } of all) for (const [name, text] of changes) records.set(name, text)
  return records
}
