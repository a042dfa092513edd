/**
 * `skein doctor`, checked against what the simulator knows. The checks are named:
 *
 * - `doctor-blames`: it says that only those servers have lost their disks that have, and advises discarding no other;
 * - `doctor-healthy`: it is not healthy while a server is down or the cluster cannot take writes;
 * - `doctor-advice`: an operator who does only what the findings say ends a lasting fault.
 */
import { type Client, connectClient } from '../../../client/index.ts'
import type { Finding } from '../../../ops/health/index.ts'
import { SkeinError } from '../../../platform/base/index.ts'
import { isDataServer, type SimCluster, type SimServer } from '../../cluster.ts'
import { examine } from '../../doctor.ts'
import type { MixedOperator, OperatorStage } from './operator.ts'
import { unless } from './retry.ts'
import { withSecondCluster } from './second-cluster.ts'

const LASTING_FAULTS = ['stopped', 'no-quorum', 'full-disks', 'partition', 'unfinished-restore', 'lost-disks'] as const
const MAX_CONSULTATIONS = 12
const PAUSE_MS = 2_000
const ABANDONED_SPACE = 'abandoned'

export const DOCTOR: MixedOperator = {
  name: 'doctor',
  rounds: 3,
  // The scaling hook would stop and start servers too.
  excludes: ['scaling'],
  start: (operator) => ({
    act: async () => void (await consult(operator, operator.stage.cluster)),
    async settle() {
      const kind = operator.pick('fault', LASTING_FAULTS)
      // The large writes that find a full disk would fill a small quota first.
      if (kind === 'full-disks' && operator.mix.operators.includes('quota')) return undefined
      if (kind === 'lost-disks') return loseDisks(operator)
      const fault = await inject(operator, kind)
      if (fault !== undefined) await followAdvice(operator, operator.stage.cluster, fault)
      return undefined
    },
  }),
}

/** Runs `skein doctor`, and checks its findings. Resolves with undefined if it fails. */
export async function consult(operator: OperatorStage, cluster: SimCluster): Promise<readonly Finding[] | undefined> {
  const { perform, report } = operator
  const isDown = (server: SimServer): boolean => !server.up && !server.removed && server.member?.isOut === false
  const addresses = (): readonly string[] => cluster.servers.flatMap((one) => (one.removed ? [] : [one.address]))
  const result = await perform({
    title: 'doctor',
    steps: 8,
    async run(process) {
      // A server that has restarted has another `World`.
      const down = cluster.servers.filter(isDown).map((server) => ({ server, world: server.process.world }))
      const findings = await examine(process, addresses())
      const stayedDown = down.filter(({ server, world }) => isDown(server) && server.process.world === world)
      if (findings.length === 0)
        for (const { server } of stayedDown) report(`doctor-healthy: it has no finding, but ${server.name} is down`)
      for (const problem of findings.flatMap((finding) => falseBlame(finding, cluster))) report(problem)
      return findings
    },
    // Authentication may be enabled while it runs.
    retries: ({ code }) => code === 'authentication-failed',
  })
  return result.type === 'done' ? result.report : undefined
}

function falseBlame({ what, fix }: Finding, { servers }: SimCluster): readonly string[] {
  const accused = /^(.*) (?:has lost its disk|have lost their disks)/.exec(what)?.[1]?.match(/S\d+/g) ?? []
  const discarded = [...fix.matchAll(/member replace (S\d+)|(S\d+) --disk-lost/g)].map(([, one, other]) => one ?? other)
  const hasKeptDisk = ({ process: { disk } }: SimServer): boolean => disk.losses === 0 && !disk.isDamaged
  return servers
    .filter((server) => [...accused, ...discarded].includes(server.name) && hasKeptDisk(server))
    .map(({ name }) => `doctor-blames: ${name} has kept its data: ${what} ${fix}`)
}

/** A fault that lasts until the operator removes its cause. */
type LastingFault = {
  readonly name: string
  /** Whether writes fail as long as it lasts. */
  readonly blocksWrites: boolean
  /** What the operator can do about it, each for the advice that says so. */
  readonly remedies: readonly Remedy[]
}

type Remedy = { readonly isAdvised: (finding: Finding) => boolean; readonly apply: () => unknown }

const isAbout = (finding: Finding, { name }: SimServer): boolean =>
  finding.server === name || finding.peer === name || new RegExp(`\\b${name}\\b`).test(finding.fix)

const advice =
  (pattern: RegExp, server: SimServer) =>
  (finding: Finding): boolean =>
    pattern.test(finding.fix) && isAbout(finding, server)

async function inject(
  operator: OperatorStage,
  name: Exclude<(typeof LASTING_FAULTS)[number], 'lost-disks'>,
): Promise<LastingFault | undefined> {
  const { stage, client, insist, pick } = operator
  const { simulation, cluster } = stage
  const voters = cluster.servers.filter(
    (server) => server.running?.status().isLearner === false && !isDataServer(server),
  )
  // Losing all but a minority must leave a server that lists the members.
  if (voters.length < 3) return undefined
  const victim = pick('victim', voters)
  const others = voters.filter((server) => server !== victim)
  switch (name) {
    case 'stopped':
    case 'no-quorum': {
      const stopped = name === 'stopped' ? [victim] : others
      for (const server of stopped) server.crash({ keepWrites: true, silent: false })
      const remedies = stopped.map((server) => ({
        isAdvised: advice(/start it again/i, server),
        apply: () => server.start(),
      }))
      return { name, blocksWrites: name === 'no-quorum', remedies }
    }
    case 'full-disks': {
      const remedies = others.map((server) => {
        const { disk } = server.process
        return { isAdvised: advice(/^Free space/, server), apply: disk.impair({ capacityBytes: disk.usedBytes }) }
      })
      return { name, blocksWrites: true, remedies }
    }
    case 'partition': {
      for (const other of others) simulation.partition(victim.name, other.name)
      const heal = (): void => others.forEach((other) => simulation.heal(victim.name, other.name))
      return { name, blocksWrites: false, remedies: [{ isAdvised: advice(/network/, victim), apply: heal }] }
    }
    case 'unfinished-restore': {
      await insist(async () => client.spaces.reserve(ABANDONED_SPACE).catch(unless('space-exists')))
      const isAdvised = ({ fix }: Finding): boolean => fix.endsWith(`skein space delete ${ABANDONED_SPACE}`)
      const apply = async () => insist(async () => client.spaces.delete(ABANDONED_SPACE).catch(unless('space-unknown')))
      return { name, blocksWrites: false, remedies: [{ isAdvised, apply }] }
    }
    default:
      return name satisfies never
  }
}

/** Larger than the space that a log has reserved, so that a few such writes find a full disk. */
const PROBE = 'x'.repeat(60_000)

async function acceptsWrite(client: Client, value: string): Promise<boolean> {
  try {
    await client.put('doctor/probe', value, { timeoutMs: PAUSE_MS })
    return true
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    return false
  }
}

async function followAdvice(operator: OperatorStage, cluster: SimCluster, fault: LastingFault): Promise<void> {
  const { stage, client, report, count } = operator
  const open = new Set(fault.remedies)
  let findings: readonly Finding[] = []
  for (let consultations = 0; open.size > 0 && consultations < MAX_CONSULTATIONS; consultations++) {
    const isBlocked = fault.blocksWrites && open.size === fault.remedies.length
    // An application has noticed the fault, and the operator looks a little later.
    const hasFailed = fault.blocksWrites && !(await acceptsWrite(client, fault.name === 'full-disks' ? PROBE : ''))
    await stage.simulation.sleep(PAUSE_MS)
    findings = (await consult(operator, cluster)) ?? []
    if (isBlocked && hasFailed && findings.length === 0)
      report(`doctor-healthy: it has no finding, but writes fail after the fault ${fault.name}`)
    for (const remedy of open)
      if (findings.some(remedy.isAdvised)) {
        open.delete(remedy)
        await remedy.apply()
      }
  }
  count(`${fault.name} ${open.size === 0 ? 'cured' : 'not cured'}`)
  // A disk that never had to grow has failed nothing, and is no fault to report.
  const isHarmless = fault.name === 'full-disks' && open.size > 0 && (await acceptsWrite(client, ''))
  if (open.size > 0 && !isHarmless)
    report(
      `doctor-advice: nothing ends the fault ${fault.name}: ${findings.map(({ what, fix }) => `${what} ${fix}`).join(' ')}`,
    )
  for (const remedy of open) await remedy.apply()
}

/**
 * One or two of three servers start on empty disks, as when a volume is not mounted. That exceeds what the workloads'
 * checkers allow, so it happens to a second cluster.
 */
async function loseDisks(operator: OperatorStage): Promise<void> {
  const { stage, insist, pick, report } = operator
  await withSecondCluster(operator, { first: 201 }, async (cluster, client) => {
    await insist(async () => client.put('paid', 'yes'))
    // The servers write each other's instance ids to their disks.
    await stage.simulation.sleep(PAUSE_MS)
    const lost = cluster.servers.slice(0, pick('lost disks', [1, 2]))
    const kept = cluster.servers.slice(lost.length)
    for (const server of cluster.servers) server.crash({ keepWrites: true, silent: false })
    const remedies = lost.map((server): Remedy => {
      const mount = server.process.disk.image()
      server.member?.loseDisk()
      const apply = (): void => {
        server.crash({ keepWrites: false, silent: false })
        mount()
        server.start()
      }
      return { isAdvised: advice(/original data director/, server), apply }
    })
    // Two empty servers meet each other meanwhile.
    await stage.simulation.sleep(2 * PAUSE_MS)
    for (const server of kept) server.start()
    await followAdvice(operator, cluster, { name: 'lost-disks', blocksWrites: false, remedies })
    const reader = connectClient(stage.simulation.process('model').world, { endpoints: cluster.endpoints })
    if ((await insist(async () => reader.get('paid'))) === undefined)
      report('lost: an acknowledged write is gone after its advice on lost disks')
    reader.close()
  })
}
