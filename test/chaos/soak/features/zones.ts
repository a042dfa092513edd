/** Leader zones and lease reads: the leader changes its zone in every window, and reads stay linearizable. */
import { setTimeout as pause } from 'node:timers/promises'
import { type Client, codecs, type SpaceInfo } from '../../../../src/client/index.ts'
import { serverName } from '../../../../src/lab/real/command-lines.ts'
import { pathsBetween } from '../../../../src/lab/real/hosts.ts'
import { checkRecord, createRecord, type Record } from '../../../../src/lab/scenarios/history-recorder.ts'
import { APPLICATION_USER } from '../../../../src/lab/scenarios/mixed/users.ts'
import { type Registers, useRegister } from '../../../../src/lab/scenarios/register.ts'
import { refuse, SkeinError } from '../../../../src/platform/base/index.ts'
import { eventually, retry } from '../cluster.ts'
import type { Feature } from '../feature.ts'
import { ZONES } from '../layout.ts'
import { clearScopes, STRONG_SPACE } from '../strong-workloads.ts'
import type { Soak, SoakWorkload } from '../windows.ts'
import { checkZones, leaderOf } from './placement-checker.ts'

const OPERATIONS_PER_REGISTER = 10
/** The lease may expire, or the leader change, before a partition is in place. */
const PARTITION_ATTEMPTS = 3
/** Time for the heartbeats that acquire a lease. */
const LEASE_WARM_UP_MS = 1_000
const ISOLATED_READ_MS = 1_000

export const checkLeaseReads = (record: Record): readonly string[] => checkRecord('lease-read', record, 'cas-register')

function registersOf(client: Client, prefix: string): Registers {
  const view = client.space(STRONG_SPACE).with({ codec: codecs.json<number>(), prefix })
  return Object.setPrototypeOf({ get: async (key: string) => view.get(key, { trustClocks: true }) }, view) as Registers
}

const readSpace = async ({ root }: Soak): Promise<SpaceInfo> =>
  (await root.spaces.list()).find(({ name }) => name === STRONG_SPACE) ??
  refuse('space-unknown', `${STRONG_SPACE} is not listed`)

const LEASE_READS: SoakWorkload = {
  name: 'lease-reads',
  clients: 3,
  pauseMs: 800,
  async open(context) {
    const { soak, client, index, scope } = context
    const zone = ZONES[index % ZONES.length] as string
    const before = leaderOf(await readSpace(soak))?.zone
    await soak.root.spaces.lead(STRONG_SPACE, zone)
    const record = createRecord()
    return {
      async act(turn) {
        const key = String(Math.floor(turn.number / OPERATIONS_PER_REGISTER))
        await useRegister(turn, registersOf(turn.client, scope), key, record)
      },
      async check() {
        const misplaced = await eventually(async () => checkZones(await readSpace(soak), zone))
        if (misplaced.length === 0 && before !== zone) soak.reached('leaders moved to their zone')
        return [...checkLeaseReads(record), ...misplaced]
      },
      history: () => record.lines.join(''),
      clear: async () => clearScopes({ ...context, client: client.space(STRONG_SPACE) }),
    }
  },
}

/**
 * Partitions the leader from its peers, and reads there before and after its successor has taken a write. Returns whether
 * the first read succeeded, which only a lease allows.
 */
async function isolateLeader(soak: Soak, key: string): Promise<boolean> {
  const { cluster } = soak
  const hosts = [...cluster.hosts.addresses.keys()]
  const { name } = await retry(
    async () => leaderOf(await readSpace(soak)) ?? refuse('no-leader', `${STRONG_SPACE} has none`),
  )
  const leader = hosts.findIndex((host) => serverName(host) === name)
  await using reader = cluster.connect(APPLICATION_USER, leader, { dialLeaders: false, timeoutMs: ISOLATED_READ_MS })
  await using writer = cluster.connect(APPLICATION_USER, (leader + 1) % cluster.endpoints.length)
  const [atLeader, elsewhere] = [registersOf(reader, 'isolated/'), registersOf(writer, 'isolated/')]
  const record = createRecord()
  let writes = 0
  const write = async (): Promise<void> => {
    const value = ++writes
    await record.run({ process: `writer${value}`, key, f: 'write', value }, async () =>
      elsewhere.put(key, value).then(() => value),
    )
  }
  const read = async (): Promise<void> =>
    record.run(
      { process: 'reader', key, f: 'read', value: null, isRead: true },
      async () => (await atLeader.get(key))?.value ?? null,
    )
  const tryRead = async (): Promise<boolean> => {
    try {
      await read()
      return true
    } catch (error) {
      if (error instanceof SkeinError) return false
      throw error
    }
  }
  await retry(write)
  await retry(read)
  await pause(LEASE_WARM_UP_MS)
  const heal = await cluster.hosts.impair(pathsBetween([leader], hosts), { type: 'drop' })
  try {
    const hadLease = await tryRead()
    await retry(write)
    await tryRead()
    for (const problem of checkLeaseReads(record)) soak.fail(`at the isolated ${name}: ${problem}`)
    return hadLease
  } finally {
    await heal()
  }
}

export const LEADER_ZONES: Feature = {
  needsZones: true,
  cases: ['leaders moved to their zone', 'reads under a lease without a quorum'],
  start(soak) {
    const run = async (round: number): Promise<void> => {
      for (let attempt = 0; attempt < PARTITION_ATTEMPTS; attempt++) {
        if (await isolateLeader(soak, `${round}.${attempt}`))
          return soak.reached('reads under a lease without a quorum')
        await soak.cluster.awaitHealthy()
      }
      return undefined
    }
    return { workloads: [LEASE_READS], procedures: [{ name: 'a leader is isolated during its lease', run }] }
  },
}
