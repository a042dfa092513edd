/**
 * A self-reopening IndexedDB connection. Browsers may close it at any time: Safari does in background pages, and all do
 * when site data is cleared.
 */

/**
 * The subset of the IndexedDB API that is used here. The DOM types are not loaded, because they would also allow
 * browser-only APIs in server code.
 */
type Target = {
  addEventListener(type: string, listener: (event: { readonly newVersion?: number | null }) => void): void
}
type Request<T> = Target & { readonly result: T }
export type ObjectStore = {
  get(key: string): Request<string | undefined>
  getAll(): Request<readonly string[]>
  getAllKeys(): Request<readonly string[]>
  put(value: string, key: string): unknown
  delete(key: string): unknown
  clear(): unknown
}
export type Transaction = Target & { objectStore(name: string): ObjectStore; abort(): void }
type Database = Target & {
  createObjectStore(name: string): unknown
  transaction(name: string, mode: string, options?: { readonly durability: string }): Transaction
  close(): void
}

const STORE = 'records'
/** Timeout for opening IndexedDB, which can hang, e.g. while an old page blocks the database's deletion. */
const OPEN_TIMEOUT_MS = 10_000
/** Transaction timeout: Safari may never complete one after the page was in the background. */
const TRANSACTION_TIMEOUT_MS = 20_000
/** Backoff between attempts to reopen the database. */
const BACKOFF_MS = [0, 100, 500, 2_000, 5_000] as const

export interface IndexedConnection {
  /**
   * Runs `make` in one transaction, possibly again on a new connection. `done` gets true once durable, false if nothing
   * was stored, and undefined if the outcome is unknown.
   */
  run(
    mode: 'readonly' | 'readwrite',
    make: (records: ObjectStore, transaction: Transaction) => void,
    done: (isStored: boolean | undefined) => void,
  ): void
  close(): void
}

/**
 * Connects to IndexedDB; undefined if the page has no storage. `deleted` is called when a page deletes the database.
 */
export async function connectIndexed(name: string, deleted: () => void): Promise<IndexedConnection | undefined> {
  let present: Database | undefined
  let isClosed = false
  const waiting: ((database: Database | undefined) => void)[] = []
  /** Handlers for transactions whose connection closes. Browsers do not always notify the transaction. */
  const running = new Map<() => void, Database>()

  const leave = (database: Database): void => {
    database.close()
    if (present === database) present = undefined
  }
  const opened = (database: Database | undefined): void => {
    present = database
    database?.addEventListener('close', () => {
      leave(database)
      for (const [lose, on] of Array.from(running)) if (on === database) lose()
    })
    // Close the connection, because deleting or upgrading the database blocks until all pages have.
    database?.addEventListener('versionchange', ({ newVersion }) => {
      leave(database)
      if (newVersion === null) deleted()
    })
    for (const waiter of waiting.splice(0)) waiter(database)
  }
  const connect = (done: (database: Database | undefined) => void): void => {
    if (present !== undefined) return done(present)
    waiting.push(done)
    if (waiting.length === 1) open(name, opened)
    return undefined
  }

  const connection: IndexedConnection = {
    run(mode, make, done) {
      let tries = 0
      let isUncertain = false
      const failed = (): void => done(isUncertain ? undefined : false)
      const retry = (): void => {
        const pauseMs = BACKOFF_MS[tries++]
        if (pauseMs === undefined || isClosed) failed()
        else setTimeout(() => connect(attempt), pauseMs)
      }
      const attempt = (database: Database | undefined): void => {
        const transaction = database && begin(database, mode)
        if (database === undefined || transaction === undefined) {
          if (database !== undefined) leave(database)
          return retry()
        }
        let isFinished = false
        const end = (then: () => void): void => {
          if (isFinished) return
          isFinished = true
          clearTimeout(timer)
          running.delete(lose)
          then()
        }
        const lost = (): void => {
          leave(database)
          isUncertain = true
          retry()
        }
        const lose = (): void => end(lost)
        const timer = setTimeout(lose, TRANSACTION_TIMEOUT_MS)
        running.set(lose, database)
        transaction.addEventListener('complete', () => end(() => done(true)))
        // If the connection is still open, the database rejected the transaction, e.g. for lack of space.
        transaction.addEventListener('abort', () =>
          end(() => (begin(database, 'readonly') === undefined ? lost() : failed())),
        )
        return make(transaction.objectStore(STORE), transaction)
      }
      if (isClosed) failed()
      else connect(attempt)
    },
    close() {
      isClosed = true
      if (present !== undefined) leave(present)
    },
  }
  return new Promise((resolve) => {
    connect((database) => resolve(database && connection))
  })
}

/** Begins an IndexedDB transaction. Undefined if the connection has closed, which may be before its `close` event. */
function begin(database: Database, mode: 'readonly' | 'readwrite'): Transaction | undefined {
  try {
    return database.transaction(STORE, mode, { durability: 'strict' })
  } catch {
    return undefined
  }
}

function open(name: string, done: (database: Database | undefined) => void): void {
  const { indexedDB } = globalThis as { readonly indexedDB?: { open(name: string): Request<Database> } }
  let isFinished = false
  const end = (database?: Database): void => {
    if (isFinished) return database?.close()
    isFinished = true
    clearTimeout(timer)
    return done(database)
  }
  const timer = setTimeout(end, OPEN_TIMEOUT_MS)
  try {
    const opening = indexedDB?.open(name)
    opening?.addEventListener('upgradeneeded', () => opening.result.createObjectStore(STORE))
    opening?.addEventListener('success', () => end(opening.result))
    opening?.addEventListener('error', () => end())
    if (opening === undefined) end()
  } catch {
    // `open` throws in sandboxed frames and when the user blocks storage.
    end()
  }
}
