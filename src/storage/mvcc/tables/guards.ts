/** The guards of a space's tables, which `write-checks.ts` enforces. Only the log changes them. */
import {
  err,
  failure,
  fromLatin1,
  invariant,
  latin1,
  ok,
  type Result,
  type SpaceId,
} from '../../../platform/base/index.ts'
import type { TableGuard } from '../../../protocol/wire/index.ts'
import {
  DECLARATIONS_PREFIX,
  escapeName,
  parseDeclaration,
  successor,
  TABLE_GUARD,
} from '../../../protocol/wire/index.ts'
import type { EngineReader, EngineWriter } from '../../engine/index.ts'
import { kindInterval, tableGuardKey } from '../key-layout.ts'
import type { Work } from '../time-slice.ts'
import { storedKeyValue } from '../version-encoding.ts'
import { versionInterval } from '../versions.ts'
import { visitKeys, type SlicedSource } from './tenants.ts'

/** Dropped tables count too. Each step of a split carries all guards. It decides the replicated state. */
const MAX_TABLES = 10_000
const TOO_MANY = failure('precondition-failed', `a space has at most ${MAX_TABLES} tables: use perTenant for more`)
const CATALOGUE_END = successor(DECLARATIONS_PREFIX)
const TILDE = 0x7e
const STEPS_PER_SEARCH = 2_000

export type GuardsHost = {
  readonly revision: () => number
  /** Whether the key, in Latin-1, now belongs to a child shard. */
  readonly hasMoved: (key: string) => boolean
  /** Called when a declaration may lack its guard. */
  readonly onWork: (() => void) | undefined
}

export class TableGuards {
  readonly #reader: EngineReader
  readonly #space: SpaceId
  readonly #host: GuardsHost
  readonly #byTable = new Map<string, TableGuard>()
  /** Where the search for declarations without a guard continues. Undefined once there are none. */
  #uncheckedFrom: string | undefined = DECLARATIONS_PREFIX

  constructor(reader: EngineReader, space: SpaceId, host: GuardsHost) {
    this.#reader = reader
    this.#space = space
    this.#host = host
    const { start, end } = kindInterval(space, 'table', 'table')
    const cursor = reader.scan(start, end)
    while (cursor.next()) {
      const guard = TABLE_GUARD.decode(cursor.value)
      invariant(guard.ok, 'table-guard-decodes')
      this.#byTable.set(guard.value.table, guard.value)
    }
    cursor.close()
  }

  get isEmpty(): boolean {
    return this.#byTable.size === 0
  }

  of(table: string): TableGuard | undefined {
    return this.#byTable.get(table)
  }

  /** In the order of their names, which is the same on all replicas. */
  all(): readonly TableGuard[] {
    return [...this.#byTable.values()].toSorted((a, b) => (a.table < b.table ? -1 : 1))
  }

  /** A guard only moves forward, so a late or repeated command has no effect. */
  apply(guard: TableGuard, writer: EngineWriter): Result<void> {
    const known = this.#byTable.get(guard.table)
    if (known === undefined && this.#byTable.size >= MAX_TABLES) return err(TOO_MANY)
    const isNewTable = known === undefined || guard.generation > known.generation
    const isDrop = guard.generation === known?.generation && guard.isDropped && !known.isDropped
    if (!isNewTable && !isDrop) return ok()
    this.#byTable.set(guard.table, guard)
    writer.put(tableGuardKey(this.#space, guard.table), TABLE_GUARD.encode(guard))
    return ok()
  }

  /** Call whenever a key is written. */
  follow(key: Uint8Array): void {
    if (key[0] !== TILDE || key[1] !== TILDE || !latin1(key).startsWith(DECLARATIONS_PREFIX)) return
    this.#uncheckedFrom = DECLARATIONS_PREFIX
    this.#host.onWork?.()
  }

  /** False for most spaces, which have no declaration. */
  mayLackAny(): boolean {
    if (this.#uncheckedFrom === undefined) return false
    const { start, end } = versionInterval(this.#space, fromLatin1(DECLARATIONS_PREFIX), fromLatin1(CATALOGUE_END))
    const cursor = this.#reader.scan(start, end, { keysOnly: true })
    const hasKeys = cursor.next()
    cursor.close()
    return hasKeys
  }

  /**
   * The guard that a stored declaration lacks, as after an upgrade or a restore. `unknown` if the search needs another
   * call. No write may be in progress.
   */
  nextMissing(): TableGuard | 'unknown' | undefined {
    if (this.#uncheckedFrom === undefined) return undefined
    const versions = { reader: this.#reader, space: this.#space }
    const step = this.#search({ versions, revision: this.#host.revision(), budget: { left: STEPS_PER_SEARCH } }).next()
    return step.done === true ? step.value : 'unknown'
  }

  *#search(source: SlicedSource): Work<TableGuard | undefined> {
    let missing: TableGuard | undefined
    const keys = { from: this.#uncheckedFrom ?? '', to: CATALOGUE_END }
    yield* visitKeys(source, keys, false, (stored) => {
      const { key, value, createRevision: generation } = storedKeyValue(stored)
      const name = latin1(key)
      const table = name.slice(DECLARATIONS_PREFIX.length)
      this.#uncheckedFrom = name
      if (this.#host.hasMoved(name) || (this.of(table)?.generation ?? 0) >= generation) return true
      const declaration = parseDeclaration(value)
      if (declaration === undefined || escapeName(declaration.name) !== table) return true
      const guard = { table, perTenant: declaration.perTenant, generation, isDropped: false }
      const hasRoom = this.#byTable.size < MAX_TABLES || this.#byTable.has(table)
      if (hasRoom && TABLE_GUARD.decode(TABLE_GUARD.encode(guard)).ok) missing = guard
      return missing === undefined
    })
    if (missing === undefined) this.#uncheckedFrom = undefined
    return missing
  }
}
