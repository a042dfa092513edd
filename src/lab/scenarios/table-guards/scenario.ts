/**
 * Two releases and a faulty migration share a table with raw writers, undo and deletions of tenants, in a strong space that
 * fills up and in a sharded one that splits. `checks.ts` has two invariants. The third is `table-deleted`: a tenant
 * whose deletion has resolved has no record and takes no write, and an undo brings back all its records or none.
 */
import { codecs, type Client, type TableCalls } from '../../../client/index.ts'
import { DECLARATIONS_PREFIX, recordsPrefixOf } from '../../../protocol/wire/index.ts'
import type { Stage } from '../../run-case.ts'
import type { Scenario } from '../../scenario.ts'
import { hasCode, insist, unless } from '../mixed/retry.ts'
import { scenarioFrom, type OperationContext, type ScenarioTemplate } from '../scenario-template.ts'
import { awaitSplits } from '../sharding-splits.ts'
import { drawWithSpaces } from '../space-plan.ts'
import { checkMeaning, checkStored, type StoredPair } from './checks.ts'
import { faultyOf, migrate, newerOf, olderOf, ORDERS, TOTALS } from './releases.ts'

type State = {
  readonly stage: Stage
  /** For each space, how many of the tenants `leaving0`, `leaving1` and so on are known to be deleted. */
  readonly deleted: Record<SpaceName, number>
  readonly tally: Record<string, number>
  /** Whether a client is filling the strong space, or freeing it. */
  isFilling: boolean
}
type SpaceName = 'default' | typeof SHARDED
type TableSpace = TableCalls & {
  put(key: string, value: string): Promise<unknown>
  read(prefix: string): Promise<readonly StoredPair[]>
}
type Turn = OperationContext & {
  readonly state: State
  readonly name: SpaceName
  readonly space: TableSpace
  readonly tenant: string
}

const SHARDED = 'app'
/** They sort after the others and before the catalogue, so that one undo covers them and it. */
const STAYING = ['x', 'y', 'z'] as const
const SPLIT_KEYS = ['~leaving1/', '~leaving3/', '~x/', '~y/', '~z/', '~~/'] as const
const IDS = ['a', 'b', 'c', 'd', 'e', 'f'] as const
const QUOTA_BYTES = 3_000_000
const BALLAST_BYTES = 300_000
/** So that a deletion takes several batches. */
const PADDING = 'x'.repeat(24_000)
const AS_TEXT = { codec: codecs.text } as const
const WAIT = { timeoutMs: 2_000 } as const

function spaceOf(client: Client, name: SpaceName): TableSpace {
  const space = name === 'default' ? client : client.space(name, { kind: 'sharded' })
  const texts = name === 'default' ? client.with(AS_TEXT) : client.space(name, { kind: 'sharded' }).with(AS_TEXT)
  return {
    ...(space as TableCalls),
    put: async (key, value) => space.put(key, value),
    read: async (prefix) => texts.scan({ prefix }).all(),
  }
}

const count = ({ tally }: State, event: string): void => void (tally[event] = (tally[event] ?? 0) + 1)
const report = ({ stage }: State, ...problems: readonly string[]): void => void stage.problems.push(...problems)
const revisionOf = async (client: Client): Promise<number> => (await client.range({ key: 'any' })).header?.revision ?? 0

/** One of the two releases writes, or a raw writer with a valid record. */
async function write({ space, integer }: Turn, tenant: string): Promise<unknown> {
  const [id, total] = [IDS[integer(3, IDS.length)] ?? '', integer(4, TOTALS)]
  const writers = [
    async () => olderOf(space).of(tenant).put(id, { total }),
    async () => olderOf(space).of(tenant).patch(id, { total }),
    async () => newerOf(space).of(tenant).put(id, migrate({ total })),
    async () => newerOf(space).of(tenant).patch(id, { total }),
    async () => faultyOf(space).of(tenant).patch(id, { total }),
    async () => space.put(recordsPrefixOf(tenant, ORDERS) + id, JSON.stringify({ total })),
  ]
  return writers[integer(5, writers.length)]?.()
}

async function writeForbidden({ space, tenant, integer, state }: Turn): Promise<void> {
  const record = `${recordsPrefixOf(tenant, ORDERS)}a`
  const forbidden = [
    [record, 'text'],
    [record, '[]'],
    [record, '{"total":1,"id":"b"}'],
    [record, '{"total":1,"tenant":"other"}'],
    [
      DECLARATIONS_PREFIX + ORDERS,
      JSON.stringify({ name: ORDERS, perTenant: false, indexes: [], unique: [], search: [] }),
    ],
  ] as const
  const [key, value] = forbidden[integer(3, forbidden.length)] ?? forbidden[0]
  const stored = await space.put(key, value).catch(unless('invalid-request'))
  if (stored !== undefined) report(state, `table-forbidden: ${key} has accepted ${value}`)
  count(state, 'forbidden')
}

async function check({ space, tenant, integer, state }: Turn): Promise<void> {
  report(state, ...checkStored(await space.read(recordsPrefixOf(tenant, ORDERS))))
  report(state, ...(await checkMeaning(space, tenant, integer(3, TOTALS))))
  count(state, 'checks')
}

async function runMigration({ space, integer, state }: Turn): Promise<void> {
  try {
    await (integer(3, 2) === 0 ? faultyOf : newerOf)(space).migrated(WAIT)
    count(state, 'migrations')
  } catch (error) {
    if (!hasCode(error, 'codec-failed', 'unique-violation')) throw error
    count(state, 'failedMigrations')
  }
}

/** Writers follow the tenant that is about to be deleted, and return to those that were, as waiting jobs do. */
async function writeLeaving(turn: Turn): Promise<void> {
  const { state, name, space, integer } = turn
  const deletedCount = state.deleted[name]
  const number = Math.max(0, deletedCount - integer(6, 2))
  const tenant = `leaving${number}`
  if (number === deletedCount) return void (await write(turn, tenant))
  const isRefused = await write(turn, tenant).then(
    () => false,
    (error: unknown) => hasCode(error, 'precondition-failed', 'not-found') || Promise.reject(error),
  )
  const { length } = await space.read(recordsPrefixOf(tenant, ORDERS))
  if (!isRefused || length > 0)
    report(state, `table-deleted: ${tenant} has ${length} records, and refuses: ${isRefused}`)
  return count(state, 'lateWrites')
}

async function deleteLeaving({ state, name, space }: Turn): Promise<void> {
  const number = state.deleted[name]
  await space.tenant(`leaving${number}`).delete(WAIT)
  state.deleted[name] = Math.max(state.deleted[name], number + 1)
  count(state, 'deletions')
}

async function undoDeletion({ client, id: tenant, integer, sleep, state }: Turn): Promise<void> {
  const orders = olderOf(client).of(tenant)
  await orders.insertMany(IDS.map((id, total) => ({ id, total, padding: PADDING })))
  const whole = await revisionOf(client)
  const undoing = async (): Promise<boolean> => {
    await sleep(integer(3, 3) * integer(4, 30))
    const revision = whole + integer(5, 2) * integer(6, (await revisionOf(client)) - whole)
    const { prefix } = client.tenant(tenant)
    const result = await client.undo({ prefix, revision }).catch(unless('precondition-failed'))
    count(state, result === undefined ? 'refusedUndos' : 'undoneDeletions')
    return result === undefined || result.conflicts.length + result.failed.length === 0
  }
  const [isComplete] = await Promise.all([undoing(), client.tenant(tenant).delete(WAIT)])
  const left = await orders.count()
  if (isComplete && left !== 0 && left !== IDS.length) report(state, `table-deleted: an undo leaves ${left} records`)
  await client.tenant(tenant).delete(WAIT)
}

async function undoDeploy({ client, id, sleep, integer, state }: Turn): Promise<void> {
  const revision = await revisionOf(client)
  await client.table(id).put('1', {})
  await sleep(integer(3, 300))
  await client.undo({ key: `~${STAYING[0]}`, rangeEnd: '\x7f', revision })
  if (!(await client.tables()).some(({ name }) => name === id)) report(state, `table-forbidden: an undo drops ${id}`)
  count(state, 'undoneDeploys')
}

async function split({ client, integer, state }: Turn): Promise<void> {
  await client.spaces.split(SHARDED, SPLIT_KEYS[integer(3, SPLIT_KEYS.length)] ?? SPLIT_KEYS[0])
  count(state, 'splits')
}

/** Leaves the strong space full for a while, in which a release with a new index must still read and delete. */
async function fill({ client, tenant, id, sleep, integer, state }: Turn): Promise<void> {
  if (state.isFilling) return
  state.isFilling = true
  try {
    const put = async (n: number): Promise<unknown> => client.put(`ballast/${n}`, new Uint8Array(BALLAST_BYTES))
    for (let n = 0; (await put(n).catch(unless('quota-exceeded'))) !== undefined;) n++
    count(state, 'fillings')
    const orders = client.table(ORDERS, { perTenant: true, indexes: [[id]] }).of(tenant)
    await Promise.all([orders.count(), orders.delete('a')]).catch((error: unknown) => {
      if (!hasCode(error, 'quota-exceeded')) throw error
      report(state, `table-full: a read or a delete fails: ${error.message}`)
    })
    await sleep(integer(3, 500))
  } finally {
    await free(client, state.stage).finally(() => (state.isFilling = false))
  }
}

async function free(client: Client, { cluster }: Stage): Promise<void> {
  const { revision } = await client.deleteRange({ prefix: 'ballast/' })
  await client.compact(revision).catch(unless('compacted'))
  await Promise.allSettled(cluster.servers.map(async ({ address }) => client.maintenance.defragment(address)))
  await client.maintenance.disarm()
}

const OPERATIONS: readonly (readonly [weight: number, (turn: Turn) => Promise<unknown>])[] = [
  [30, async (turn) => write(turn, turn.tenant)],
  [20, check],
  [15, writeLeaving],
  [8, writeForbidden],
  [8, runMigration],
  [6, undoDeletion],
  [4, deleteLeaving],
  [4, split],
  [3, undoDeploy],
  [2, fill],
]
const DRAWN = OPERATIONS.flatMap(([weight, operation]) => Array.from({ length: weight }, () => operation))

const TEMPLATE: ScenarioTemplate<State, readonly [stage: Stage]> = {
  name: 'table-guards',
  summary: 'a table keeps its meaning and its rules beside migrations, raw writers, undo, deletions and splits',
  server: { quotaBytes: QUOTA_BYTES },
  begin: (stage) => ({ stage, deleted: { default: 0, [SHARDED]: 0 }, tally: {}, isFilling: false }),
  async prepare(client) {
    await client.spaces.createSharded(SHARDED, { splits: [], ifNotExists: true })
    for (const name of ['default', SHARDED] as const) await newerOf(spaceOf(client, name)).migrated(WAIT)
  },
  async act(context, state) {
    const name = context.integer(1, 2) === 0 ? 'default' : SHARDED
    const tenant = STAYING[context.integer(2, STAYING.length)] ?? STAYING[0]
    const turn = { ...context, state, name, space: spaceOf(context.client, name), tenant } as const
    await DRAWN[context.integer(0, DRAWN.length)]?.(turn)
  },
  async settle(client, state, sleep) {
    const { stage } = state
    await insist(stage, async () => free(client, stage))
    report(state, ...(await awaitSplits(client, SHARDED, () => stage.simulation.nowMs, sleep)))
    for (const name of ['default', SHARDED] as const) {
      const space = spaceOf(client, name)
      await newerOf(space).migrated().catch(unless('unique-violation'))
      for (const tenant of STAYING) {
        report(state, ...checkStored(await space.read(recordsPrefixOf(tenant, ORDERS))))
        report(state, ...(await checkMeaning(space, tenant, 0)))
      }
      for (let number = 0; number < state.deleted[name]; number++)
        if ((await space.read(recordsPrefixOf(`leaving${number}`, ORDERS))).length > 0)
          report(state, `table-deleted: leaving${number} has records again`)
    }
  },
  check: () => [],
  tally: ({ tally }) => tally,
}

const drawn = scenarioFrom(TEMPLATE)

export const TABLE_GUARDS: Scenario = { ...drawn, draw: (seed, changes) => drawWithSpaces(drawn, seed, { ...changes }) }
