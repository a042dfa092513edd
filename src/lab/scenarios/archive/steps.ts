/** What happens to the archived store and its bucket, while the application writes. */
import type { Client } from '../../../client/index.ts'
import type { ServerOptions } from '../../../cluster/member/index.ts'
import { adopt, release, survey } from '../../../ops/archive/index.ts'
import { SkeinError } from '../../../platform/base/index.ts'
import { Halt, type Application } from './application.ts'
import type { SimBucket } from './bucket.ts'
import { SHARDED } from './lanes.ts'
import { readUntilReplaced } from './replaced-reads.ts'
import { writeToRivals } from './rivals.ts'
import { DATA, type SiteMachine, type Site } from './site.ts'

const ARCHIVED_MS = 90_000
/** A healthy archive loses less: an interval, and the upload of a few chunks. */
const MAX_LOSS_MS = 2_500
/** After the last fault, and while requests keep failing. */
const SERVES_WITHIN_MS = { healthy: 30_000, flaky: 180_000 } as const
const IDLE_MS = 60_000
/** Sweeps and expiries that the last writes have left. */
const MAX_IDLE_PUTS = 6
const MAX_IDLE_GETS = 30

export type ArchiveStage = {
  readonly site: Site
  readonly application: Application
  /** The machine that serves. */
  machine: SiteMachine
  /** The positions that no restore may fall behind. */
  safe: readonly number[]
  /** The spans of wall time in which the machine that served was paused, or ran without its archive. */
  readonly blindSpots: [fromMs: number, toMs: number][]
  /** When the last fault that `disturb` has drawn ends. */
  faultEndMs: number
  readonly below: (limit: number) => number
  readonly count: (what: string, more?: number) => void
}

export type ArchiveStep = {
  /** The option of `backup` that it needs, or excludes. */
  readonly needs?: (backup: Site['backup']) => boolean
  readonly run: (stage: ArchiveStage) => Promise<unknown>
}

const isFenced = ({ singleWriter }: Site['backup']): boolean => singleWriter !== true
const sleep = async ({ site }: ArchiveStage, ms: number): Promise<void> => site.simulation.sleep(ms)

async function withClient(stage: ArchiveStage, use: (client: Client) => Promise<unknown>): Promise<void> {
  const client = stage.site.connect(stage.machine)
  await use(client).finally(() => client.close())
}

/** Starts an operator's command, whose outcome does not matter. */
function attempt(stage: ArchiveStage, use: (client: Client) => Promise<unknown>): void {
  void withClient(stage, use).catch((error: unknown) => {
    if (!(error instanceof SkeinError)) throw error
  })
}

export async function awaitArchived(stage: ArchiveStage): Promise<void> {
  const before = [...stage.application.positions]
  await withClient(stage, async ({ maintenance }) => maintenance.archived({ timeoutMs: ARCHIVED_MS })).catch(
    (error: unknown) => {
      throw error instanceof SkeinError ? new Halt(`catches-up: ${error.message}`) : error
    },
  )
  stage.safe = before
}

/** The promises about other servers hold while the writer reaches the target. */
async function heal(stage: ArchiveStage, isServing: boolean = true): Promise<void> {
  stage.site.bucket.failureOdds = 0
  await sleep(stage, Math.max(0, stage.faultEndMs - stage.site.simulation.nowMs) + 2_500)
  if (isServing) await awaitArchived(stage)
}

/** Checks a machine that has restored the store, and lets the application continue there. */
async function moveTo(
  stage: ArchiveStage,
  machine: SiteMachine,
  least: readonly number[],
  check: string,
): Promise<void> {
  const { application } = stage
  await application.halt(true)
  const most = application.positions.map((position) => position + 1)
  stage.safe = await application.check(machine, least, most, check)
  application.positions = [...stage.safe]
  stage.machine = machine
  application.run(machine)
}

async function expectRefusal(
  { site }: ArchiveStage,
  machine: SiteMachine,
  code: string,
  check: string,
  changes: Partial<ServerOptions> = {},
): Promise<void> {
  const started = await site.launch(machine, changes)
  site.kill(machine)
  if (started.ok || started.error.code !== code)
    throw new Halt(
      `${check}: ${machine.process.name} ${started.ok ? 'has started' : `failed: ${started.error.message}`}`,
    )
}

async function crash(stage: ArchiveStage): Promise<void> {
  stage.site.kill(stage.machine, stage.below(2) === 0)
  await sleep(stage, stage.below(300))
  await stage.site.start(stage.machine)
}

/** A server that acknowledges by the bucket starts only once that answers. */
async function crashAndWait(stage: ArchiveStage): Promise<void> {
  const { simulation, bucket } = stage.site
  simulation.at(simulation.nowMs + stage.below(10_000), () => void (bucket.isDown = false))
  await crash(stage)
}

async function outage(
  stage: ArchiveStage,
  durationMs: number,
  meanwhile?: (stage: ArchiveStage) => Promise<void>,
): Promise<void> {
  stage.site.bucket.isDown = true
  await sleep(stage, durationMs)
  await meanwhile?.(stage)
  stage.site.bucket.isDown = false
}

async function loseDisk(
  stage: ArchiveStage,
  least: readonly number[] = keptBy(stage),
  check = 'archived-is-kept',
): Promise<void> {
  const { site, below, count } = stage
  site.kill(stage.machine, false)
  const next = site.addMachine()
  if (below(2) === 0) {
    void site.launch(next)
    // During the download, or around the claim.
    await sleep(stage, below(2) === 0 ? below(900) : 7_200 + below(1_500))
    site.kill(next, false)
    await sleep(stage, 1_000)
    count('crashed restores')
  }
  disturb(stage)
  await supervise(stage, next)
  await moveTo(stage, next, least, check)
}

/** The restore is complete or refused. Then the operator puts back the file's last version. */
async function damageAndLoseDisk(stage: ArchiveStage): Promise<void> {
  const { site, below, count } = stage
  const { files } = site.bucket
  site.kill(stage.machine, false)
  // Its last requests may still take effect.
  await sleep(stage, Math.max(0, stage.faultEndMs - site.simulation.nowMs) + 13_000)
  // The lanes would miss a lost object, and nothing shows that the last record has existed (ARCHIVE-48).
  const names = [...files.keys()].filter((name) => /\/(?:images|pieces|log)\//.test(name)).toSorted()
  const lastRecord = names.findLast((name) => name.includes('/log/'))
  const folder = ['/images/', '/pieces/', '/log/'][below(3)] as string
  const newest = names.filter((name) => name.includes(folder)).slice(-4)
  const name = newest[below(newest.length)] as string
  const intact = files.get(name) as Uint8Array
  if (name !== lastRecord && below(2) === 0) files.delete(name)
  else site.bucket.flip(name, below(intact.length))
  const next = site.addMachine()
  const started = await site.launch(next)
  files.set(name, intact)
  if (!started.ok) await supervise(stage, next)
  count(started.ok ? 'restores despite damage' : 'refused restores')
  await moveTo(stage, next, keptBy(stage), 'damage-loses-nothing')
}

/** Whether a write is acknowledged only once the bucket has it. */
const isGated = ({ site }: ArchiveStage): boolean => site.backup.handOver === true

/** The positions that no successor may fall behind. */
const keptBy = (stage: ArchiveStage): readonly number[] => (isGated(stage) ? stage.application.positions : stage.safe)

/** Starts a machine as its supervisor would: again after a start that a fault has failed. */
async function supervise(stage: ArchiveStage, machine: SiteMachine): Promise<void> {
  const { simulation, bucket } = stage.site
  const withinMs = bucket.failureOdds === 0 ? SERVES_WITHIN_MS.healthy : SERVES_WITHIN_MS.flaky
  const untilMs = Math.max(simulation.nowMs, stage.faultEndMs) + withinMs
  for (; ; await sleep(stage, 1_000)) {
    const started = await stage.site.launch(machine)
    if (simulation.nowMs > untilMs) throw new Halt(`some-serves: ${started.ok ? 'too late' : started.error.message}`)
    if (started.ok) return
  }
}

/** Draws a fault of the bucket, which begins and ends by itself during the next step. */
function disturb(stage: ArchiveStage): void {
  const { site, below, count } = stage
  const [fromMs, forMs] = [site.simulation.nowMs + below(4_000), 500 + below(12_000)]
  const old = stage.machine.process.name
  let hasStalled = false
  const faults: readonly SimBucket['intercept'][] = [
    undefined,
    () => 'refuse',
    () => 'throttled',
    (_method, _name, machine) => (machine === old ? 'hangs' : undefined),
    (_method, _name, machine) => (machine === old ? undefined : 'hangs'),
    (_method, _name, machine) => (machine === old ? 'refuse' : undefined),
    (_method, _name, machine) => (machine === old ? undefined : 'refuse'),
    (method, _name, machine) =>
      machine === old && method === 'put' && !hasStalled ? ((hasStalled = true), forMs) : undefined,
  ]
  const fault = faults[below(faults.length)]
  stage.faultEndMs = fromMs + forMs
  if (fault !== undefined) count('faults in successions')
  site.bucket.intercept = (...request) =>
    site.simulation.nowMs >= fromMs && site.simulation.nowMs < fromMs + forMs ? fault?.(...request) : undefined
}

async function deploy(stage: ArchiveStage): Promise<void> {
  const { site, application } = stage
  const [old, next] = [stage.machine, site.addMachine()]
  disturb(stage)
  const checkRivals = writeToRivals(site, [old, next])
  await supervise(stage, next)
  // The old server may be cut off and still run, but it acknowledges nothing.
  await sleep(stage, 500)
  await application.halt(true)
  site.kill(old)
  await moveTo(stage, next, application.positions, 'handover-loses-nothing')
  await checkRivals(next)
}

/** The new release ends at some point of its start, or soon after. The old directory takes the store back. */
async function failedDeploy(stage: ArchiveStage): Promise<void> {
  const { site, application, below, count } = stage
  const [old, next] = [stage.machine, site.addMachine()]
  disturb(stage)
  const checkRivals = writeToRivals(site, [old, next])
  void site.launch(next)
  await sleep(stage, below(8_000))
  await application.halt(true)
  if (next.running !== undefined && below(2) === 0) {
    await moveTo(stage, next, application.positions, 'handover-loses-nothing')
    await sleep(stage, below(2_000))
    await application.halt(true)
  }
  if (below(2) === 0) await site.stop(next)
  site.kill(next, false)
  // By now the old server has met any request or claim.
  await sleep(stage, 25_000)
  if (old.running === undefined) {
    await supervise(stage, old)
    count('stores handed back')
  }
  await moveTo(stage, old, application.positions, 'handover-loses-nothing')
  await checkRivals(old)
}

async function race(stage: ArchiveStage): Promise<void> {
  const { site } = stage
  // Without `handOver`, a winner that a fault cuts off is displaced, and has acknowledged writes by then (ARCHIVE-17).
  if (isGated(stage)) disturb(stage)
  else await heal(stage)
  site.kill(stage.machine)
  const rivals = [site.addMachine(), site.addMachine()]
  const checkRivals = writeToRivals(site, rivals)
  const launches = rivals.map(async (machine) =>
    sleep(stage, stage.below(2_000)).then(async () => site.launch(machine)),
  )
  await Promise.all(launches)
  // With `handOver`, the loser of the claim asks the winner, which then stops.
  if (isGated(stage)) await heal(stage, false).then(async () => sleep(stage, 25_000))
  if (isGated(stage) && rivals.every(({ running }) => running === undefined))
    await supervise(stage, rivals[0] as SiteMachine)
  const winners = rivals.filter(({ running }) => running !== undefined)
  if (winners.length !== 1) throw new Halt(`one-history: ${winners.length} of two empty servers are running`)
  await moveTo(stage, winners[0] as SiteMachine, keptBy(stage), 'archived-is-kept')
  await checkRivals(stage.machine)
}

/** A refused copy tries again while the real server restarts. */
async function staging(stage: ArchiveStage): Promise<void> {
  const { site, machine } = stage
  await heal(stage)
  const copy = site.addMachine()
  await expectRefusal(stage, copy, 'data-in-use', 'refuses-copy')
  await site.stop(machine)
  await expectRefusal(stage, copy, 'data-in-use', 'refuses-copy')
  await site.start(machine)
  await release(site.filesOn(site.addMachine()))
}

/** The old server is paused while another takes over, and perhaps prunes all that it has written. */
async function zombie(stage: ArchiveStage): Promise<void> {
  const { site } = stage
  const [old, next] = [stage.machine, site.addMachine()]
  const resume = old.process.pause()
  await supervise(stage, next)
  await moveTo(stage, next, keptBy(stage), 'archived-is-kept')
  const { keepMs = Infinity } = site.backup
  await sleep(stage, keepMs < IDLE_MS ? 2.5 * keepMs : 2_000)
  const client = site.connect(old, 8_000)
  const written = client.put('zombie', 'write').then(
    () => true,
    () => false,
  )
  await sleep(stage, 100)
  resume()
  const isAcknowledged = await written
  const isArchived = await client.maintenance.archived().then(
    () => true,
    () => false,
  )
  client.close()
  await sleep(stage, 30_000)
  const hasStopped = old.running === undefined
  site.kill(old)
  if (!hasStopped) throw new Halt('one-history: a displaced server keeps running')
  if (isArchived) throw new Halt('one-history: a displaced server says that its write is archived')
  if (isAcknowledged && site.backup.handOver === true)
    throw new Halt('one-history: a displaced server has acknowledged a write')
}

/** The old server cannot reach the bucket, or is paused too, while another takes over. Its clients keep reading. */
async function cutOff(stage: ArchiveStage, isPaused: boolean): Promise<void> {
  const { site, application, below } = stage
  await heal(stage)
  const [old, next] = [stage.machine, site.addMachine()]
  const reads = await readUntilReplaced(site, old)
  const fault = below(2) === 0 ? 'refuse' : 'hangs'
  site.bucket.intercept = (_method, _name, machine) => (machine === old.process.name ? fault : undefined)
  const resume = isPaused ? old.process.pause() : undefined
  await supervise(stage, next)
  await reads.revokeAt(next)
  await sleep(stage, 500)
  resume?.()
  await sleep(stage, 500 + below(3_000))
  await reads.finish()
  await application.halt(true)
  site.kill(old)
  site.bucket.intercept = undefined
  await moveTo(stage, next, application.positions, 'handover-loses-nothing')
}

async function rollBack(stage: ArchiveStage): Promise<void> {
  const { site, machine } = stage
  await heal(stage)
  const putBack = machine.process.disk.image()
  await sleep(stage, 1_000)
  await awaitArchived(stage)
  site.kill(machine)
  putBack()
  await stage.application.halt(true)
  await expectRefusal(stage, machine, 'wrong-instance', 'one-history')
  await loseDisk(stage)
}

/** An operator returns to an earlier moment, and makes that the store. */
async function rewind(stage: ArchiveStage): Promise<void> {
  const { site, application, machine: old } = stage
  await heal(stage)
  await sleep(stage, 1_500)
  await application.halt(false)
  await site.stop(old)
  const { machine, atMs } = await site.restore(application.wallMs - 1_000)
  await expectRefusal(stage, machine, 'wrong-instance', 'one-history')
  machine.process.restart()
  const { mark, members } = await survey(site.filesOn(machine))
  await adopt({
    members: members.map(({ archive }) => archive),
    store: mark.type === 'used' ? mark.store : '',
    dataDirectory: DATA,
  })
  await site.start(machine)
  await moveTo(
    stage,
    machine,
    application.positionsAt(old, atMs).map((position) => position ?? 0),
    'moment-has-its-writes',
  )
  await awaitArchived(stage)
  if (!isGated(stage)) await expectRefusal(stage, old, 'wrong-instance', 'one-history')
}

async function idle(stage: ArchiveStage): Promise<void> {
  const { site, application } = stage
  await application.halt(false)
  await heal(stage)
  await sleep(stage, 20_000)
  const requests = { puts: 0, gets: 0 }
  site.bucket.intercept = (method, name) => {
    if (name.includes('/log/') && method === 'put') requests.puts++
    if (name.includes('/log/') && method === 'get') requests.gets++
    return undefined
  }
  await sleep(stage, IDLE_MS)
  site.bucket.intercept = undefined
  if (requests.puts > MAX_IDLE_PUTS || requests.gets > MAX_IDLE_GETS)
    throw new Halt(`idle: an idle minute took ${requests.puts} records and ${requests.gets} polls`)
  application.run(stage.machine)
}

async function blind(stage: ArchiveStage, run: () => Promise<void>): Promise<void> {
  const fromMs = stage.application.wallMs
  await run()
  stage.blindSpots.push([fromMs, stage.application.wallMs])
}

export const STEPS: Readonly<Record<string, ArchiveStep>> = {
  crash: { run: crash },
  restart: { run: async (stage) => stage.site.stop(stage.machine).then(async () => stage.site.start(stage.machine)) },
  'short-outage': { run: async (stage) => outage(stage, stage.below(8_000)) },
  'long-outage': { run: async (stage) => outage(stage, 12_000 + stage.below(10_000)) },
  'crash-in-outage': { run: async (stage) => outage(stage, stage.below(4_000), isGated(stage) ? crashAndWait : crash) },
  flaky: { run: async ({ site, below }) => void (site.bucket.failureOdds = [5, 15, 40][below(3)] as number) },
  archived: { run: awaitArchived },
  split: {
    run: async (stage) => attempt(stage, async ({ spaces }) => spaces.split(SHARDED, `${'bcdnvw'[stage.below(6)]}/`)),
  },
  'split-and-lose-disk': {
    async run(stage) {
      attempt(stage, async ({ spaces }) => spaces.split(SHARDED, `${'bcdnvw'[stage.below(6)]}/`))
      await sleep(stage, stage.below(60))
      // A record ends in the middle of the split, and the lost tail has the child's first revisions.
      attempt(stage, async ({ maintenance }) => maintenance.archived())
      await sleep(stage, 900)
      await loseDisk(stage)
    },
  },
  'brief-space': {
    run: async (stage) =>
      attempt(stage, async (client) => {
        await client.spaces.create('brief', { ifNotExists: true })
        await client.space('brief').put('key', 'value')
        await sleep(stage, stage.below(1_500))
        await client.spaces.delete('brief')
      }),
  },
  reclaim: {
    run: async (stage) =>
      attempt(stage, async (client) => {
        await client.compact((await client.put('reclaimed', '')).revision, { physical: true })
        await client.maintenance.defragment(stage.machine.address)
      }),
  },
  pause: {
    run: async (stage) =>
      blind(stage, async () => sleep(stage, stage.below(9_000)).then(stage.machine.process.pause())),
  },
  'full-disk': {
    async run(stage) {
      const { disk } = stage.machine.process
      await sleep(stage, stage.below(5_000)).then(disk.impair({ capacityBytes: disk.usedBytes }))
    },
  },
  'without-backup': {
    run: async (stage) =>
      blind(stage, async () => {
        const { site, machine } = stage
        await expectRefusal(stage, machine, 'invalid-request', 'keeps-backup', { backup: undefined })
        await site.start(machine, { backup: false })
        await sleep(stage, 1_000)
        await site.start(machine)
      }),
  },
  'lose-disk': { run: loseDisk },
  'lose-healthy-disk': {
    async run(stage) {
      const { application, machine } = stage
      await heal(stage)
      await sleep(stage, 2 * MAX_LOSS_MS)
      const least = application.positionsAt(machine, application.wallMs - MAX_LOSS_MS)
      await loseDisk(
        stage,
        least.map((position) => position ?? 0),
        'loses-an-interval',
      )
    },
  },
  'stop-and-lose-disk': {
    async run(stage) {
      const { site, application, machine } = stage
      disturb(stage)
      await sleep(stage, stage.below(5_000))
      const known = machine.events.length
      await site.stop(machine)
      await application.halt(true)
      const hasWarned = machine.events.slice(known).some((event) => event.type === 'warning' && event.isFinal === true)
      await loseDisk(stage, hasWarned ? keptBy(stage) : application.positions, 'stop-loses-nothing')
    },
  },
  'damage-and-lose-disk': { run: damageAndLoseDisk },
  'lose-marks': {
    async run(stage) {
      const { files } = stage.site.bucket
      for (const name of files.keys()) if (!name.startsWith('servers/') && stage.below(2) === 0) files.delete(name)
      await awaitArchived(stage)
    },
  },
  'unreadable-chunks': {
    async run(stage) {
      const { disk } = stage.machine.process
      disk.fault = (operation, path) =>
        operation === 'read' && path.includes('/files/') ? 'permission-denied' : undefined
      await sleep(stage, stage.below(5_000))
      disk.fault = undefined
    },
  },
  deploy: { needs: ({ handOver }) => handOver === true, run: deploy },
  'failed-deploy': { needs: ({ handOver }) => handOver === true, run: failedDeploy },
  'cut-off': { needs: ({ handOver }) => handOver === true, run: async (stage) => cutOff(stage, false) },
  'cut-off-and-pause': { needs: ({ handOver }) => handOver === true, run: async (stage) => cutOff(stage, true) },
  staging: {
    needs: (backup) => isFenced(backup) && backup.handOver !== true,
    run: staging,
  },
  race: { needs: isFenced, run: race },
  zombie: { needs: isFenced, run: zombie },
  'roll-back': { run: rollBack },
  rewind: { run: rewind },
  idle: { run: idle },
}
