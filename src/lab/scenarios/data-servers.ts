/**
 * The key-value scenario on three home servers and four data servers, while the metadata keeps changing and votes move.
 * `default` must be linearizable through every server, the catalogue too, and no space may lose an acknowledged write.
 */
import { SkeinError, text, utf8 } from '../../platform/base/index.ts'
import { type Client, connectClient } from '../../client/index.ts'
import { isDataServer, type SimServer } from '../cluster.ts'
import type { FaultPlan } from '../faults/fault.ts'
import type { Stage } from '../run-case.ts'
import { drawCase, type Scenario, type Workload } from '../scenario.ts'
import { drawsOf } from '../sim/keyed-random.ts'
import { drawRunSettings, runKv } from './kv.ts'
import { drawWithSpaces, withQuietStart } from './space-plan.ts'
import { awaitStablePlacement } from './stable-placement.ts'

const WORKLOAD = { servers: 7, dataServers: 4, clients: 3, durationMs: 7_000 } as const
/** Downtime after which a voter's vote moves to a data server, and its replicas are re-created elsewhere. */
const REPLACE_AFTER_MS = 1_000
const ABSENCE_MS = 4_000
/** Fault-free time in which the cluster reaches its feature level and the data servers begin to join. */
const JOINING_MS = 1_000
const NAME = 'admin'
const TIMEOUT_MS = 1_500
const MAX_PAUSE_MS = 120
const MAX_SPACES = 4
const SETTLE_MS = 20_000
const POLL_MS = 100

/** The spaces whose creation or deletion was acknowledged, and the acknowledged keys of those that exist. */
type Acknowledged = { readonly spaces: Map<string, string[]>; readonly deleted: Set<string> }

export const DATA_SERVERS: Scenario = {
  name: 'data-servers',
  summary:
    'three home servers feed four data servers while spaces, users and votes change: as kv, through every server',
  draw(seed, changes) {
    const drawn: Pick<Scenario, 'draw'> = { draw: (own, more) => drawCase(own, { ...WORKLOAD, ...more }) }
    const given = drawWithSpaces(drawn, seed, { planet: 'lan', ...changes })
    const plan = [...given.plan, ...drawLongAbsence(seed, given.workload)].sort((a, b) => a.atMs - b.atMs)
    return withQuietStart({ ...given, plan }, JOINING_MS)
  },
  async run(given, runOptions) {
    const acknowledged: Acknowledged = { spaces: new Map(), deleted: new Set() }
    const drawn = drawRunSettings(given.seed)
    const settings = {
      ...drawn,
      ballast: 0,
      server: { replaceAfterMs: REPLACE_AFTER_MS },
      clientsOf: (stage: Stage) => ({ [NAME]: async () => administer(stage, acknowledged) }),
    }
    const tally = { dataServers: 0, becameHome: 0 }
    const atEnd = async (stage: Stage, members: readonly SimServer[]): Promise<readonly string[]> => {
      tally.dataServers = members.filter(isDataServer).length
      tally.becameHome = stage.cluster.feed?.promoted ?? 0
      return [...(await checkSpaces(stage, acknowledged)), ...(await awaitCurrentMetadata(stage, members))]
    }
    const run = await runKv(() => settings, atEnd)(given, runOptions)
    return { ...run, tally: { ...run.tally, ...tally } }
  },
}

/** In two of three seeds, the leader stays down for long enough to lose its vote. */
function drawLongAbsence(seed: number, { durationMs }: Workload): FaultPlan {
  if (seed % 3 === 0) return []
  const atMs = Math.round((1 + drawsOf(seed, 'absence', 'leader').fraction(0)) * (durationMs / 5))
  const params = { targets: ['leader' as const], keepWrites: true, silent: false }
  return [{ kind: 'crash', atMs, untilMs: atMs + ABSENCE_MS, params }]
}

/** Changes the metadata through one server, and at once looks for the change through another. */
async function administer(stage: Stage, acknowledged: Acknowledged): Promise<void> {
  const { seed, simulation, cluster } = stage
  const draws = drawsOf(seed, NAME, 'calls')
  const { world } = simulation.process(NAME)
  const clients = cluster.servers.map(({ address }) =>
    connectClient(world, { endpoints: [address], timeoutMs: TIMEOUT_MS }),
  )
  for (let n = 1; stage.running; n++) {
    const draw = (item: number, below: number): number => draws.integer(n * 8 + item, below)
    await simulation.sleep(draw(0, MAX_PAUSE_MS))
    if (!stage.does(NAME, n)) continue
    const [one, other] = [1, 2].map((item) => clients[draw(item, clients.length)]) as [Client, Client]
    try {
      await change(one, acknowledged, n, draw)
      const listed = new Set((await other.spaces.list()).map(({ name }) => name))
      for (const name of acknowledged.spaces.keys())
        if (!listed.has(name)) stage.problems.push(`catalogue: ${name} was created, and a later list lacks it`)
      for (const name of acknowledged.deleted)
        if (listed.has(name)) stage.problems.push(`catalogue: ${name} was deleted, and a later list has it`)
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
    }
  }
  for (const client of clients) client.close()
}

async function change(
  client: Client,
  { spaces, deleted }: Acknowledged,
  n: number,
  draw: (item: number, below: number) => number,
): Promise<void> {
  const kind = draw(3, 10)
  const [name, keys] = Array.from(spaces)[draw(4, MAX_SPACES)] ?? []
  if (name === undefined || keys === undefined) {
    await client.spaces.create(`space-${n}`, { replicas: 3 })
    spaces.set(`space-${n}`, [])
  } else if (kind === 0) {
    // Until the deletion is acknowledged, the space may or may not exist.
    spaces.delete(name)
    await client.spaces.delete(name)
    deleted.add(name)
  } else if (kind === 1) await client.users.roles.add(`role-${draw(5, 2)}`)
  else if (kind === 2) await client.users.roles.delete(`role-${draw(5, 2)}`)
  else {
    await client.space(name).put(`key-${n}`, 'value')
    keys.push(`key-${n}`)
  }
}

async function checkSpaces({ simulation, cluster }: Stage, { spaces }: Acknowledged): Promise<readonly string[]> {
  const client = connectClient(simulation.process('settle').world, {
    endpoints: cluster.endpoints,
    timeoutMs: SETTLE_MS,
  })
  const problems: string[] = []
  try {
    problems.push(...(await awaitStablePlacement(client, async (ms) => simulation.sleep(ms))))
    for (const [name, keys] of spaces) {
      const { kvs } = await client.space(name).range({ key: utf8('key-'), rangeEnd: utf8('key.') })
      const found = new Set(kvs.map(({ key }) => text(key)))
      for (const key of keys) if (!found.has(key)) problems.push(`lost: ${key} was acknowledged, and ${name} lacks it`)
    }
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    problems.push(`alive: no answer although no fault is active: ${error.code}: ${error.message}`)
  }
  client.close()
  return problems
}

async function awaitCurrentMetadata(
  { simulation, cluster }: Stage,
  members: readonly SimServer[],
): Promise<readonly string[]> {
  const { feed } = cluster
  if (feed === undefined) return []
  if (feed.updates === 0) return ['answers: no data server got any metadata, and the run proves nothing']
  const endMs = simulation.nowMs + SETTLE_MS
  const stale = (): readonly SimServer[] => members.filter((one) => isDataServer(one) && !feed.isCurrent(one.name))
  while (stale().length > 0 && simulation.nowMs < endMs) await simulation.sleep(POLL_MS)
  return stale().map(({ name }) => `metadata: ${name} is not current ${SETTLE_MS} ms after the end of all faults`)
}
