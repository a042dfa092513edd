/**
 * Stores the results of a table's migrations. Start here: `table-version.ts` upgrades a record, `backfill.ts` writes the
 * batches, and `lagging.ts` keeps queries right while records lag.
 *
 * Guarantees: (1) all clients number a table's migrations alike, because none writes a stamp before the stored declaration
 * lists its migrations; (2) a record with a stamp has passed through that many; (3) a record that cannot be migrated
 * stays as it is, and holds up no other.
 */
import { failure, jitteredBackoffMs, SkeinError } from '../../platform/base/index.ts'
import type { RowPosition, TableDeclaration } from '../../protocol/wire/index.ts'
import { isTransient } from '../base/wait-scope.ts'
import { Deadline } from '../keys/deadline.ts'
import type { CallOptions } from '../rpc/index.ts'
import { BackfillClaim } from './backfill-claim.ts'
import { BackfillReport, readLagging, runBackfill, storeUpgraded, type Backfill } from './backfill.ts'
import type { Declaration } from './declarations.ts'
import type { TableHost } from './host.ts'
import type { TableVersion } from './table-version.ts'

const POLL = { firstMs: 20, longestMs: 1_000 } as const

type MigratedTable = {
  readonly host: TableHost
  readonly table: string
  readonly version: TableVersion
  readonly stored: Declaration
  readonly declaration: TableDeclaration
}

export class Migrations {
  readonly #of: MigratedTable
  readonly #changesUnique: boolean
  /** By tenant, the backfills that queries wait for. They never reject. */
  readonly #catchingUp = new Map<string | undefined, Promise<unknown>>()

  constructor(of: MigratedTable) {
    this.#of = of
    this.#changesUnique = of.version.neededFor(of.declaration.unique.flat()) > 0
  }

  /** Stores the whole declaration. A migration may be what removes the duplicates of a new constraint. */
  async declare(tenant: string | undefined, limits: Backfill['limits']): Promise<void> {
    try {
      await this.#of.stored.forWrite(tenant, limits())
    } catch (error) {
      if (!this.#changesUnique || !(error instanceof SkeinError) || error.code !== 'unique-violation') throw error
      await this.#runOwn(this.#of.declaration.perTenant ? undefined : '', limits)
      await this.#of.stored.forWrite(tenant, limits())
    }
  }

  /** A constraint sees only stored values, so lagging records get theirs first. Undefined if a write need not wait. */
  beforeWrite(tenant: string, limits: Backfill['limits']): Promise<void> | undefined {
    if (!this.#changesUnique || this.#of.stored.migratedTenants.has(tenant)) return undefined
    return this.#runOwn(tenant, limits).then(() => void this.#of.stored.migratedTenants.add(tenant))
  }

  /** Another call's pass may have failed. */
  async #runOwn(tenant: string | undefined, limits: Backfill['limits']): Promise<void> {
    while ((await this.catchUp(tenant, limits)) === undefined)
      if (tenant !== undefined && this.#of.stored.migratedTenants.has(tenant)) return
  }

  async migrated(tenant: string | undefined, options: CallOptions): Promise<void> {
    const { host, version } = this.#of
    const deadline = options.timeoutMs === undefined ? undefined : new Deadline(host.transactions, options)
    const limits = (): CallOptions => deadline?.limits() ?? options
    const wait = { host, name: version.migrations.at(-1)?.name ?? '', deadline, limits }
    await persist(wait, async () => this.declare(tenant, limits).then(() => 'done'))
    if (version.number > 0) (await runClaimed({ ...this.#of, tenant, limits }, wait)).throwIfIncomplete()
  }

  /** A query's backfill of the records that it reads. If one is running, the query waits for that, and gets no report. */
  async catchUp(tenant: string | undefined, limits: Backfill['limits']): Promise<BackfillReport | undefined> {
    const { host, version, stored } = this.#of
    const { transactions } = host
    await stored.forStamps(tenant, limits())
    const late = (): SkeinError => stillMigrating(version.migrations.at(-1)?.name ?? '')
    const other = this.#catchingUp.get(tenant)
    if (other !== undefined) return void (await new Deadline(transactions, limits()).race(other, late))
    const own = transactions.directCalls.unchecked(async () => runBackfill({ ...this.#of, tenant, limits }))
    const forget = (): boolean => this.#catchingUp.delete(tenant)
    this.#catchingUp.set(tenant, own.then(forget, forget))
    return own.catch((error: unknown) => Promise.reject(isTransient(error) ? late() : error))
  }
}

type MigrationCall = Pick<Backfill, 'host' | 'limits'> & {
  readonly name: string
  readonly deadline: Deadline | undefined
}
type BackfillOutcome = 'done' | 'progressed' | 'blocked'

async function runClaimed(backfill: Backfill, wait: MigrationCall): Promise<BackfillReport> {
  const isWholeTable = backfill.tenant === undefined || backfill.tenant === ''
  const claim = isWholeTable ? new BackfillClaim(backfill) : undefined
  const report = new BackfillReport()
  let after: RowPosition | undefined
  try {
    await persist(wait, async () => {
      const { kvs, next } = await readLagging(backfill, after)
      if (kvs.length === 0) return 'done'
      if ((await claim?.hold()) === false) return 'blocked'
      await storeUpgraded(backfill, kvs, report)
      after = next
      return next === undefined ? 'done' : 'progressed'
    })
  } finally {
    await claim?.release()
  }
  return report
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

export function stillMigrating(name: string): SkeinError {
  const message = `the migration ${name} has not yet reached all records`
  const hint = 'Its progress is kept. Call again, or with a longer timeoutMs.'
  return new SkeinError({ ...failure('timed-out', message), retryable: true, hint })
}
