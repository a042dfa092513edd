/**
 * String records in IndexedDB, fenced by a term: only the page that called `begin` last may write, so a page that was
 * frozen cannot overwrite newer data.
 */
import { connectIndexed, type IndexedConnection, type ObjectStore } from './indexeddb-connection.ts'

const TERM = 'term'

export interface IndexedRecords {
  load(done: (records: ReadonlyMap<string, string> | undefined) => void): void
  /**
   * Stores changes atomically; `isStored` is undefined if the outcome is unknown. If another page holds a newer fencing
   * term, nothing is stored and the `overtaken` callback of `begin` is called instead of `done`.
   */
  commit(changes: ReadonlyMap<string, string | undefined>, done: (isStored: boolean | undefined) => void): void
  /**
   * Starts a new fencing term, which locks out earlier pages; on a full disk, with the first successful commit. `done`
   * gets the term, and `overtaken` is called once another page starts a newer one.
   */
  begin(done: (term: number) => void, overtaken: () => void): void
  /** Deletes all records and fences off every page with an earlier term. */
  clear(done: () => void): void
  close(done: () => void): void
}

type Term = {
  /** This page's fencing term, or 0 before `begin`. */
  number: number
  /** Whether this page's fencing term may not be stored in IndexedDB yet. */
  isPending: boolean
  /** A copy of the stored records, to restore them if site data is cleared while the page is open. */
  records: Map<string, string>
  /** The database was deleted programmatically, so its records must not be restored. */
  isDeleted: boolean
  overtaken: () => void
}

/** Opens the IndexedDB record store. Resolves with undefined if the page has no storage. */
export async function openIndexedRecords(name: string): Promise<IndexedRecords | undefined> {
  const term: Term = { number: 0, isPending: false, records: new Map(), isDeleted: false, overtaken() {} }
  const connection = await connectIndexed(name, () => void (term.isDeleted = true))
  return connection && recordsIn(connection, term)
}

/**
 * Increments the fencing term in IndexedDB, locking out earlier pages. `make` gets the new term before it is stored.
 */
function advanceTerm(records: ObjectStore, make: (next: number) => void): void {
  const present = records.get(TERM)
  present.addEventListener('success', () => {
    const next = Number(present.result ?? 0) + 1
    make(next)
    records.put(String(next), TERM)
  })
}

function recordsIn(connection: IndexedConnection, term: Term): IndexedRecords {
  return {
    load(done) {
      let found = (): Map<string, string> => new Map()
      connection.run(
        'readonly',
        (records) => {
          const [names, texts] = [records.getAllKeys(), records.getAll()]
          found = () => new Map(names.result.map((name, index) => [name, texts.result[index] ?? '']))
        },
        (isRead) => {
          const wasNeverReached = term.isPending && term.number === 0
          if (isRead !== true || wasNeverReached) return done(undefined)
          const records = found()
          records.delete(TERM)
          if (term.number > 0) term.records = new Map(records)
          return done(records)
        },
      )
    },
    commit(changes, done) {
      if (term.isDeleted) return done(false)
      let isFinished = false
      return connection.run(
        'readwrite',
        (records, transaction) => {
          const present = records.get(TERM)
          present.addEventListener('success', () => {
            const isGone = present.result === undefined && !term.isPending
            const last = Number(present.result ?? 0)
            const isNext = isGone || (term.isPending && last === term.number - 1)
            isFinished = !isNext && last !== term.number
            if (isFinished) return transaction.abort()
            if (isNext) records.put(String(term.number), TERM)
            return put(records, isGone ? new Map([...term.records, ...changes]) : changes)
          })
        },
        (isStored) => {
          if (isFinished) return term.overtaken()
          if (isStored === true) {
            term.isPending = false
            for (const [name, text] of changes) {
              if (text === undefined) term.records.delete(name)
              else term.records.set(name, text)
            }
          }
          return done(isStored)
        },
      )
    },
    begin(done, overtaken) {
      Object.assign(term, { number: 0, isPending: true, isDeleted: false, overtaken })
      connection.run(
        'readwrite',
        (records) => advanceTerm(records, (next) => void (term.number = next)),
        (isStored) => {
          term.isPending = isStored !== true
          done(term.number)
        },
      )
    },
    clear(done) {
      connection.run(
        'readwrite',
        (records) => advanceTerm(records, () => records.clear()),
        () => done(),
      )
    },
    close(done) {
      connection.close()
      done()
    },
  }
}

function put(records: ObjectStore, changes: ReadonlyMap<string, string | undefined>): void {
  for (const [name, text] of changes) {
    if (text === undefined) records.delete(name)
    else records.put(text, name)
  }
}
