/** Sets up the application's tables: `start` puts their constraints in force, and their migrations run in the background. */
import { isTransient, type TableSetUp } from '../../../client/index.ts'
import { messageOf, SkeinError, type Warn } from '../../../platform/base/index.ts'

/** A program may declare a table for each of its users. The first use of any further one sets it up. */
const MAX_TABLES = 1_000
/** The records or the stored declaration contradict the application's, so a deploy must fail before it serves. */
const CONTRADICTIONS: ReadonlySet<string> = new Set(['unique-violation', 'invalid-request'])

export class TableSetUps {
  readonly #signal: AbortSignal
  readonly #warn: Warn
  /** By name, the newest declaration. */
  readonly #tables = new Map<string, TableSetUp>()
  #isStarted = false

  constructor(signal: AbortSignal, warn: Warn) {
    this.#signal = signal
    this.#warn = warn
  }

  readonly add = (table: TableSetUp): void => {
    const known = this.#tables.get(table.name)
    if (known === undefined && this.#tables.size >= MAX_TABLES) return
    if (this.#isStarted && known?.declaration === table.declaration) return
    this.#tables.set(table.name, table)
    if (this.#isStarted) this.#migrate(table)
  }

  /** A full store does not keep the application from reading and deleting. The caller retries a transient error. */
  async declare(): Promise<void> {
    for (const table of this.#tables.values())
      await table.declare(this.#signal).catch((error: unknown) => {
        const isFull = error instanceof SkeinError && (error.code === 'quota-exceeded' || error.code === 'disk-full')
        if (!isFull && (!(error instanceof SkeinError) || CONTRADICTIONS.has(error.code) || isTransient(error)))
          throw error
      })
  }

  migrate(): void {
    this.#isStarted = true
    for (const table of this.#tables.values()) this.#migrate(table)
  }

  #migrate(table: TableSetUp): void {
    table.migrate(this.#signal).catch((error: unknown) => {
      const isStopping = this.#signal.aborted || (error instanceof SkeinError && error.code === 'cancelled')
      if (!isStopping) this.#warn('migration-failed', messageOf(error))
    })
  }
}
