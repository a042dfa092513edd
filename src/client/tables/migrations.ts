/**
 * `table.migrate`. Start here: `table-version.ts` upgrades a record, `backfill.ts` stores the results, and `lagging.ts`
 * keeps queries right while records lag.
 *
 * Guarantees: (1) all clients number a table's migrations alike, because none writes a stamp before the stored declaration
 * lists its migrations; (2) a record with a stamp has passed through that many, or was written by a release that knew them.
 */
import { failure, jitteredBackoffMs, refuse, SkeinError } from '../../platform/base/index.ts'
import { parseField, type RowPosition } from '../../protocol/wire/index.ts'
import { isTransient } from '../base/wait-scope.ts'
import { Deadline } from '../keys/deadline.ts'
import { CALL_OPTIONS, checkOptionNames, isPlain } from '../keys/indexes/conditions.ts'
import type { CallOptions } from '../rpc/index.ts'
import { BackfillClaim } from './backfill-claim.ts'
import { readLagging, runBackfill, storeUpgraded, type Backfill } from './backfill.ts'
import type { Declarations, AwaitDeclaration } from './declarations.ts'
import { checkedName, type TableDefinition } from './definition.ts'
import type { TableHost } from './host.ts'
import { STAMP } from './stamps.ts'
import { TableVersion, type Migration } from './table-version.ts'
import type { MigrationOptions } from './types.ts'

/** The planner reads an index in as many branches, one for each older version. */
const MAX_MIGRATIONS = 256
const POLL = { firstMs: 20, longestMs: 1_000 } as const

type Current = { readonly version: TableVersion; readonly declared: AwaitDeclaration }

export class Migrations {
  #current: Current
  readonly #host: TableHost
  readonly #definition: TableDefinition
  readonly #declarations: Declarations
  /** By tenant, the backfills that queries wait for. They never reject. */
  readonly #catchingUp = new Map<string | undefined, Promise<unknown>>()

  constructor(host: TableHost, definition: TableDefinition, declarations: Declarations) {
    this.#host = host
    this.#definition = definition
    this.#declarations = declarations
    this.#current = this.#versionWith([])
  }

  /** A caller that awaits anything keeps the one that it has begun with. */
  get current(): Current {
    return this.#current
  }

  async migrate(tenant: string | undefined, name: string, options: MigrationOptions, change: unknown): Promise<void> {
    const migration = checkedMigration(this.#definition, name, options, change)
    const { transactions } = this.#host
    transactions.directCalls.checkCall(`the table ${this.#definition.declaration.name}`)
    const { fields: _fields, ...given } = options
    const deadline = given.timeoutMs === undefined ? undefined : new Deadline(transactions, given)
    const limits = (): CallOptions => deadline?.limits() ?? given
    const known = this.#current.version.migrations
    const at = known.findIndex((other) => other.name === name)
    if (at < 0 && known.length >= MAX_MIGRATIONS)
      refuse('invalid-request', `a table has at most ${MAX_MIGRATIONS} migrations`)
    const own = this.#versionWith(at < 0 ? [...known, migration] : known.with(at, migration))
    this.#current = own
    const wait = { host: this.#host, name, deadline, limits }
    try {
      await persist(wait, async () => Promise.resolve(own.declared(tenant, limits())).then(() => 'done'))
    } catch (error) {
      // A migration that can never be declared must not keep the table from working as before.
      const isRefused = error instanceof SkeinError && ['invalid-request', 'codec-failed'].includes(error.code)
      const isListed = this.#current.version.migrations[known.length] === migration
      if (isRefused && isListed) this.#current = this.#versionWith(known)
      throw error
    }
    await runClaimed(this.#backfillOf(own.version, tenant, limits), wait)
  }

  /** A query's backfill of the records that it reads. If one is running, the query waits for that instead. */
  async catchUp(tenant: string | undefined, limits: Backfill['limits']): Promise<void> {
    const { transactions } = this.#host
    const { version, declared } = this.#current
    await declared(tenant, limits())
    const late = (): SkeinError => stillMigrating(version.migrations.at(-1)?.name ?? '')
    const other = this.#catchingUp.get(tenant)
    if (other !== undefined) return void (await new Deadline(transactions, limits()).race(other, late))
    const own = transactions.directCalls.unchecked(async () => runBackfill(this.#backfillOf(version, tenant, limits)))
    const forget = (): boolean => this.#catchingUp.delete(tenant)
    this.#catchingUp.set(tenant, own.then(forget, forget))
    return own.catch((error: unknown) => Promise.reject(isTransient(error) ? late() : error))
  }

  #versionWith(migrations: readonly Migration[]): Current {
    const { declaration, codec } = this.#definition
    const version = new TableVersion(codec, migrations)
    const names = migrations.length === 0 ? {} : { migrations: migrations.map(({ name }) => name) }
    // A name is stored for good, so the function is tried first.
    const rehearse = async (limits: Backfill['limits']): Promise<void> => {
      const backfill = this.#backfillOf(version, declaration.perTenant ? undefined : '', limits)
      for (const kv of (await readLagging(backfill, undefined)).kvs) version.upgraded(kv)
    }
    const definition = { ...this.#definition, declaration: { ...declaration, ...names }, rehearse }
    return { version, declared: this.#declarations.of(definition) }
  }

  #backfillOf(version: TableVersion, tenant: string | undefined, limits: Backfill['limits']): Backfill {
    return { host: this.#host, table: this.#definition.table, tenant, version, limits }
  }
}

const MAX_NAMED_DUPLICATES = 5

type MigrationCall = Pick<Backfill, 'host' | 'limits'> & {
  readonly name: string
  readonly deadline: Deadline | undefined
}
type BackfillOutcome = 'done' | 'progressed' | 'blocked'

async function runClaimed(backfill: Backfill, wait: MigrationCall): Promise<void> {
  const isWholeTable = backfill.tenant === undefined || backfill.tenant === ''
  const claim = isWholeTable ? new BackfillClaim(backfill) : undefined
  let after: RowPosition | undefined
  try {
    await persist(wait, async () => {
      const { kvs, next } = await readLagging(backfill, after)
      if (kvs.length === 0) return 'done'
      if ((await claim?.hold()) === false) return 'blocked'
      for (const { message } of (await storeUpgraded(backfill, kvs)).slice(0, MAX_NAMED_DUPLICATES))
        backfill.host.warn('migration-duplicate', `the migration ${wait.name} skips a record: ${message}`)
      after = next
      return next === undefined ? 'done' : 'progressed'
    })
  } finally {
    await claim?.release()
  }
}

/** Repeats a step until it is done, also through outages. */
async function persist(
  { host, name, deadline, limits }: MigrationCall,
  step: () => Promise<BackfillOutcome>,
): Promise<void> {
  for (let stalls = 0; ;) {
    const outcome = await step().catch((error: unknown) => (isTransient(error) ? 'blocked' : Promise.reject(error)))
    if (outcome === 'done') return
    if (deadline?.isNear() === true) throw stillMigrating(name)
    if (outcome === 'progressed') stalls = 0
    else await new Deadline(host.transactions, limits()).backOff(jitteredBackoffMs(POLL, stalls++, 1))
  }
}

function checkedMigration(of: TableDefinition, name: string, options: MigrationOptions, change: unknown): Migration {
  checkedName('the name of a migration', name)
  if (!isPlain(options) || !Array.isArray(options.fields) || typeof change !== 'function')
    refuse(
      'invalid-request',
      "migrate takes a name, { fields: ['currency'] }, and a function that returns the new record",
    )
  checkOptionNames('table.migrate', options, ['fields', ...CALL_OPTIONS])
  const fields: readonly string[] = [...options.fields]
  for (const field of fields) {
    if (parseField(field)?.steps[0] !== field)
      refuse('invalid-request', `fields takes the names of a record's own fields, not ${JSON.stringify(field)}`)
    if (field === 'id' || field === STAMP || (field === 'tenant' && of.declaration.perTenant))
      refuse('invalid-request', `a migration cannot change ${field}`)
  }
  return { name, fields, change: change as Migration['change'] }
}

export function stillMigrating(name: string): SkeinError {
  const message = `the migration ${name} has not yet reached all records`
  const hint = 'Its progress is kept. Call again, or with a longer timeoutMs.'
  return new SkeinError({ ...failure('timed-out', message), retryable: true, hint })
}
