/**
 * Follow the sun: a space's leader and the deferrable jobs move to the zone whose power is cleanest. Each zone runs an
 * agent. This demo starts a server per zone, and plays one day by solar time, or by the carbon intensities in the JSON
 * file that its argument names, such as {"tokyo": 450, "frankfurt": 320, "oregon": 90}.
 */
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, codecs, type JobQueue, Skein, SkeinError, type Worker } from 'skein'

/** Grams of CO2 per kWh, by zone. */
export type Intensities = ReadonlyMap<string, number>
export type Choice = { readonly zone: string; readonly sinceMs: number }

const HOUR_MS = 3_600_000
const LONGITUDES = { tokyo: 140, frankfurt: 9, oregon: -121 }
const SPACE = 'sun'
/** Hysteresis: each move pauses writes, so it must save this many grams, and the last must be this long ago. */
const MIN_SAVING = 50
const MIN_STAY_MS = 2 * HOUR_MS

/** A crude model: 500 g at night, and 100 g at solar noon. The sun crosses 15 degrees of longitude in an hour. */
export function bySolarTime(nowMs: number): Intensities {
  const sun = (longitude: number): number => -Math.cos(((nowMs / HOUR_MS + longitude / 15) / 24) * 2 * Math.PI)
  return new Map(Object.entries(LONGITUDES).map(([zone, longitude]) => [zone, 500 - 400 * Math.max(0, sun(longitude))]))
}

export async function fromFile(path: string): Promise<Intensities> {
  const entries = Object.entries<number>(JSON.parse(await readFile(path, 'utf8')) ?? {})
  if (entries.length > 0 && entries.every(([, grams]) => Number.isFinite(grams) && grams >= 0)) return new Map(entries)
  throw new Error(`${path} must map each zone to a number of grams per kWh`)
}

/** Keeps the current zone unless another is clearly cleaner. A zone that is no longer a candidate is left at once. */
export function choose(current: Choice | undefined, candidates: Intensities, nowMs: number): Choice {
  const [cleanest] = [...candidates].toSorted(([, a], [, b]) => a - b)
  if (cleanest === undefined) throw new Error('no zone has both a reachable replica and a carbon intensity')
  const [zone, grams] = cleanest
  const currentGrams = current && candidates.get(current.zone)
  if (current === undefined || currentGrams === undefined) return { zone, sinceMs: nowMs }
  const isWorthIt = currentGrams - grams >= MIN_SAVING && nowMs - current.sinceMs >= MIN_STAY_MS
  return isWorthIt ? { zone, sinceMs: nowMs } : current
}

const spaceOf = async (client: Client) => (await client.spaces.list()).find(({ name }) => name === SPACE)
const jobsOf = (client: Client): JobQueue<string> => client.space(SPACE).queue('deferrable', codecs.text)

/** Returns a zone's agent, to be called about once a minute. It resolves with the chosen zone. */
function agentOf(client: Client, ownZone: string): (intensities: Intensities, nowMs: number) => Promise<string> {
  const choices = client.space(SPACE).with({ codec: codecs.json<Choice>() })
  let worker: Worker | undefined
  return async (intensities, nowMs) => {
    const space = await spaceOf(client)
    const reachable = new Set(space?.replicas.filter(({ isAway }) => !isAway).map(({ zone }) => zone))
    const candidates = new Map([...intensities].filter(([zone]) => reachable.has(zone)))
    // The choice is stored with compare-and-swap, so all agents share it, and a restart does not reset the hysteresis.
    const { zone } = (await choices.update('choice', (current) => choose(current, candidates, nowMs))).value as Choice
    if (space?.leadZone !== zone) await client.spaces.lead(SPACE, zone)
    if (zone === ownZone) worker ??= jobsOf(client).work(async () => ownZone)
    else {
      await worker?.stop()
      worker = undefined
    }
    return zone
  }
}

async function leaderZoneOf(client: Client): Promise<string | undefined> {
  const space = await spaceOf(client)
  return space?.replicas.find(({ memberId }) => memberId === space.leader)?.zone
}

/** Calls fail at once while there is no leader, as at the start. */
const retried = async <T>(call: () => Promise<T>): Promise<T> =>
  call().catch(async (error: unknown) => {
    if (!(error instanceof SkeinError && error.retryable)) throw error
    return sleep(100).then(async () => retried(call))
  })

async function playDay(client: Client, file: string | undefined): Promise<void> {
  await retried(async () => client.spaces.create(SPACE))
  const agents = Object.keys(LONGITUDES).map((zone) => agentOf(client, zone))
  let shown: string | undefined
  for (let hour = 0; hour < 24; hour++) {
    const intensities = file === undefined ? bySolarTime(hour * HOUR_MS) : await fromFile(file)
    const [zone] = await Promise.all(
      agents.map(async (agent) => retried(async () => agent(intensities, hour * HOUR_MS))),
    )
    if (zone === shown) continue
    shown = zone
    const id = await retried(async () => jobsOf(client).push('report', { keepResult: '1h' }))
    const ranIn = await jobsOf(client).result<string>(id)
    // The cluster transfers the leadership in the background.
    while ((await retried(async () => leaderZoneOf(client))) !== zone) await sleep(100)
    console.log(`${hour}:00 UTC: the leader is in ${zone}, and a job ran in ${ranIn}`)
  }
}

async function main(file: string | undefined): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), 'follow-the-sun-'))
  const port = Number(process.env['SKEIN_PORT'] ?? 7721)
  const cluster = Object.keys(LONGITUDES).map((name, i) => ({ name, address: `127.0.0.1:${port + i}` }))
  const common = { cluster, thread: false, clusterKey: crypto.getRandomValues(new Uint8Array(32)) }
  // Without a listener, stopping the whole cluster would warn of the lost quorum.
  const starting = cluster.map(async ({ name, address }) =>
    Skein.start({ ...common, name, zone: name, listen: address, dataDirectory: join(directory, name) }, () => {}),
  )
  try {
    await Promise.all(starting)
    await using client = Skein.connect({ endpoints: cluster.map(({ address }) => address), timeoutMs: 60_000 })
    await playDay(client, file)
  } finally {
    await Promise.allSettled(starting.map(async (server) => (await server).stop()))
    await rm(directory, { recursive: true })
  }
}

if (process.argv[1]?.endsWith('follow-the-sun.js') === true) await main(process.argv[2])
