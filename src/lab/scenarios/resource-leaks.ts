/**
 * Resource leak scenario: thousands of calls of every kind are aborted midway under faults, as callers are killed, lose
 * power or disconnect. Each server's timers, connections and open files, counted by the simulator, and its own gauges
 * must return to their baseline.
 */
import { utf8 } from '../../platform/base/index.ts'
import { type Client, connectClient } from '../../client/index.ts'
import type { Signer } from '../../objects/s3/index.ts'
import { httpGet, type HttpReply } from '../http-get.ts'
import type { SimServer } from '../cluster.ts'
import type { Stage } from '../run-case.ts'
import { sendS3Request, openBucket } from './s3-client.ts'
import { deadlineAfter } from './deadline.ts'
import { drawCase, type Scenario } from '../scenario.ts'
import { type ScenarioTemplate, scenarioFrom, type OperationContext } from './scenario-template.ts'

/** LAN only: the large responses would saturate slow WAN links and prevent stable leadership. */
const WORKLOAD = { servers: 3, clients: 4, durationMs: 6_000, planet: 'lan' } as const
const BUCKET = 'broken'
/** A value large enough to span several network messages, so that many calls are aborted between two of them. */
const LARGE = utf8('x'.repeat(70_000))
const MAX_CALL_MS = 120
/** Fraction of `CALLS` issued per round. The random draws that select them start at index `FIRST_CALL`. */
const CHOSEN = 0.4
const FIRST_CALL = 3
const LOCK_SECONDS = 5
const FIRST_LOOKS = 5
const FIRST_LOOK_MS = 100
const POLL_MS = 1_000
/**
 * Time limit for servers to release the resources of aborted calls. A server detects a silent client's death after 80
 * s.
 */
const MAX_DURATION_MS = 120_000
/** How far a resource count may exceed its baseline. A real leak over thousands of calls exceeds this. */
const SLACK = 25

/** Gauges of in-flight work. Aborted uploads' data is excluded: servers keep it for ten minutes, longer than a run. */
const GAUGES = [
  'skein_port_connections',
  'skein_port_open_calls',
  'skein_port_unread_bytes',
  'skein_reads_pending',
  'skein_reads_open',
  'skein_leases',
  'etcd_server_proposals_pending',
  'etcd_debugging_mvcc_watcher_total',
  'etcd_debugging_mvcc_watch_stream_total',
] as const

type ResourceCounts = ReadonlyMap<string, number>

type State = {
  readonly stage: Stage
  /** Baseline: the maximum of each resource count over all servers before the first abort. */
  readonly first: Map<string, number>
  readonly problems: string[]
  signer: Signer
  broken: number
}

const CALLS: readonly ((client: Client, id: string) => Promise<unknown>)[] = [
  async (client, id) => client.put(`small/${id}`, id),
  async (client) => client.put('large', LARGE),
  async (client) => client.get('large'),
  async (client) => client.range({ prefix: '' }),
  async (client) => client.watch({ prefix: '' }).started,
  async (client) => client.watch({ key: 'large', startRevision: 1 }).started,
  async (client) => client.grantLease(LOCK_SECONDS),
  async (client) => client.lock('lock', { ttlSeconds: LOCK_SECONDS }),
  async (client) => client.deleteRange({ prefix: 'small/' }),
  async (client) => client.memberList(),
  async (client) => client.spaces.list(),
  async (client) => client.maintenance.snapshot()[Symbol.asyncIterator]().next(),
]

async function abortCalls({ id, integer, fraction, sleep }: OperationContext, state: State): Promise<void> {
  const { simulation, cluster } = state.stage
  const caller = simulation.process(`caller of ${id.slice(0, id.lastIndexOf('-'))}`)
  if (!caller.running) caller.restart()
  const { world } = caller
  const address = cluster.endpoints[integer(0, cluster.endpoints.length)] ?? ''
  const client = connectClient(world, { ...cluster.access, endpoints: [address] })
  const path = `/${BUCKET}/large`
  const begun = [
    ...CALLS.filter((_, i) => fraction(FIRST_CALL + i) < CHOSEN).map(async (call) => call(client, id)),
    sendS3Request(world, address, state.signer, { method: 'PUT', path, body: LARGE }),
    sendS3Request(world, address, state.signer, { method: 'GET', path }),
  ]
  // Ignore errors: most of these calls are aborted, and the results of the others do not matter.
  for (const one of begun) one.catch(() => {})
  state.broken += begun.length
  await sleep(fraction(1) ** 2 * MAX_CALL_MS)
  const how = integer(2, 3)
  client.close()
  if (how > 0) caller.crash({ keepWrites: true, silent: how === 1 })
}

async function heldBy({ simulation }: Stage, { process, address }: SimServer): Promise<ResourceCounts | undefined> {
  const { world } = simulation.process('settle')
  const reply = await simulation.call<HttpReply | undefined>((done) => httpGet(world, address, '/metrics', done))
  if (reply?.status !== 200) return undefined
  const sums = new Map(Object.entries(process.held()))
  for (const line of reply.body.split('\n')) {
    const name = GAUGES.find((one) => line.startsWith(one) && /[ {]/.test(line.charAt(one.length)))
    if (name !== undefined) sums.set(name, (sums.get(name) ?? 0) + Number(line.slice(line.lastIndexOf(' '))))
  }
  return sums
}

async function excess({ stage, first, broken }: State, servers: readonly SimServer[]): Promise<readonly string[]> {
  const found = servers.map(async (server) => {
    const held = await heldBy(stage, server)
    if (held === undefined) return [`resource-leak: ${server.name} does not report its resources`]
    return Array.from(held).flatMap(([what, count]) => {
      const before = first.get(what) ?? 0
      return count <= before + SLACK
        ? []
        : [
            `resource-leak: after ${broken} aborted calls ${server.name} has ${count} of ${what}, but initially had ${before}`,
          ]
    })
  })
  return (await Promise.all(found)).flat()
}

const TEMPLATE: ScenarioTemplate<State, readonly [stage: Stage]> = {
  name: 'resource-leaks',
  summary: 'more than a thousand calls of all kinds are aborted midway, and no server leaks resources',
  begin: (stage) => ({ stage, first: new Map(), problems: [], signer: { id: '', secret: '' }, broken: 0 }),
  async prepare(client, state, sleep) {
    state.signer = await openBucket(client, BUCKET, sleep)
    for (let look = 0; look < FIRST_LOOKS; look++) {
      for (const server of state.stage.cluster.servers)
        for (const [what, count] of (await heldBy(state.stage, server)) ?? [])
          state.first.set(what, Math.max(count, state.first.get(what) ?? 0))
      await sleep(FIRST_LOOK_MS)
    }
  },
  act: abortCalls,
  async settle(_client, state, sleep, servers) {
    const isLate = deadlineAfter(MAX_DURATION_MS, sleep)
    let found = await excess(state, servers)
    while (found.length > 0 && !isLate()) {
      await sleep(POLL_MS)
      found = await excess(state, servers)
    }
    state.problems.push(...found)
  },
  check: ({ problems }) => problems,
  tally: ({ broken }) => ({ broken }),
}

export const RESOURCE_LEAKS: Scenario = {
  ...scenarioFrom(TEMPLATE),
  draw: (seed, changes) => drawCase(seed, { ...WORKLOAD, ...changes }),
}
