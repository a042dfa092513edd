/**
 * Checks servers' self-reported health against ground truth. Polls `/readyz` and the status during faults; after
 * healing, `/metrics` must show a healthy cluster and the identity files must be up to date.
 */
import type { ServerStatus } from '../cluster/member/index.ts'
import { httpGet, type HttpReply } from './http-get.ts'
import { checkRemovalPersisted, checkIdentityFile } from './invariants/identity-consistency.ts'
import type { SimCluster, SimServer } from './cluster.ts'
import type { Simulation } from './sim/simulation.ts'

const POLL_INTERVAL_MS = 250
/**
 * Election timeouts, on a server's own clock, within which it has certainly rechecked its readiness
 * (`cluster/member/members/readiness.ts`). Large because a fault may triple its election timeout.
 */
const RECHECK_ELECTION_TIMEOUTS = 6.5
/** Time limit for metrics to look healthy after all faults have healed. */
const HEALTHY_TIMEOUT_MS = 15_000

export interface HealthChecker {
  /** Stops polling the servers' health endpoints. */
  stop(): void
  /** Waits until these servers report healthy. On timeout, returns what they report instead. */
  awaitHealthy(servers: readonly SimServer[], withSuccessor: readonly string[]): Promise<readonly string[]>
}

/** A successful readiness probe, timed on the server's own clock. */
type Ready = { readonly askedMs: number; readonly heardMs: number }
type ReportedGroup = {
  readonly life: object
  readonly ready: Ready[]
  readonly committed: { atMs: number; index: number }[]
}

export function createHealthChecker(
  simulation: Simulation,
  cluster: Pick<SimCluster, 'servers' | 'facts' | 'homeMoments' | 'access'>,
  electionTimeoutMs: number,
  report: (problem: string) => void,
): HealthChecker {
  const checksAgainMs = RECHECK_ELECTION_TIMEOUTS * electionTimeoutMs
  const { tls } = cluster.access
  const { world } = simulation.process('reporter')
  const known = new Map<string, ReportedGroup>()
  let isOver = false

  const askServer = (server: SimServer): void => {
    const { running, process, name, address } = server
    if (running === undefined) return
    const localMs = (): number => process.clock.localMs(simulation.nowMs)
    const before = known.get(name)
    const own = before?.life === running ? before : { life: running, ready: [], committed: before?.committed ?? [] }
    known.set(name, own)
    const requestedMs = localMs()
    own.committed.push({ atMs: requestedMs, index: cluster.facts.highestCommitted() })
    const onReply = (reply: HttpReply | undefined): void => {
      if (reply?.status !== 200 || server.running !== running) return
      const owed = minAppliedIndex(own, requestedMs, checksAgainMs)
      const { appliedIndex } = running.status()
      if (owed > appliedIndex)
        report(`reports: ${name} reports ready with ${appliedIndex} applied, but ${owed} was committed long before`)
      own.ready.push({ askedMs: requestedMs, heardMs: localMs() })
    }
    httpGet(world, address, '/readyz', onReply, tls)
  }

  const checkStatus = (name: string): void => {
    const status = cluster.servers.find((server) => server.name === name)?.running?.status()
    const problems = status === undefined ? [] : misstatements(status, cluster.facts)
    for (const problem of problems) report(`reports: ${name} ${problem}`)
  }

  const again = (): void => {
    if (isOver) return
    for (const server of cluster.servers) askServer(server)
    // A server's status is most likely wrong mid-write, while entries are not yet durable. Check only on the home Raft
    // group's writes: during another group's, the server may know of a commit that the lab has not observed.
    cluster.homeMoments.await('write', checkStatus)
    simulation.at(simulation.nowMs + POLL_INTERVAL_MS, again)
  }
  again()

  return {
    stop() {
      isOver = true
    },
    async awaitHealthy(servers, withSuccessor) {
      const endMs = simulation.nowMs + HEALTHY_TIMEOUT_MS
      for (;;) {
        const reported = await Promise.all(
          servers.map(async (server) => complaintsOf(server, servers, withSuccessor.includes(server.name))),
        )
        const kept = servers.flatMap((server) => checkIdentityFile(server, servers))
        const gone = cluster.servers.filter(({ removed }) => removed).flatMap(checkRemovalPersisted)
        const problems = [...reported.flat(), ...kept, ...gone]
        if (problems.length === 0 || simulation.nowMs >= endMs) return problems
        await simulation.sleep(POLL_INTERVAL_MS)
      }
    },
  }

  async function complaintsOf(
    server: SimServer,
    all: readonly SimServer[],
    hasSuccessor: boolean,
  ): Promise<readonly string[]> {
    const ask = async (path: string): Promise<HttpReply | undefined> =>
      new Promise((resolve) => httpGet(world, server.address, path, resolve, tls))
    const [ready, metrics] = [await ask('/readyz'), await ask('/metrics')]
    const reported = `reports: ${server.name} reports after all faults were healed`
    const isReplaced = hasSuccessor && ready?.body.startsWith('replaced:') === true
    if (ready?.status !== 200 && !isReplaced) return [`${reported}: /readyz ${ready?.status} ${ready?.body.trim()}`]
    const status = server.running?.status()
    if (metrics === undefined || status === undefined) return [`${reported} nothing`]
    return Object.entries(expectedMetrics(status, all.length))
      .filter(([name, value]) => !metrics.body.includes(`\n${name} ${value}\n`))
      .map(([name, value]) => `${reported}: ${lineOf(metrics.body, name)}, and not ${value}`)
  }
}

/** Expected `/metrics` values of a healthy server. */
function expectedMetrics({ role, isLearner, term }: ServerStatus, servers: number): Readonly<Record<string, number>> {
  return {
    etcd_server_has_leader: 1,
    etcd_server_is_leader: role === 'leader' ? 1 : 0,
    etcd_server_is_learner: isLearner ? 1 : 0,
    ...(role !== 'data' && {
      etcd_server_proposals_pending: 0,
      skein_raft_term: term,
      skein_raft_apply_backlog: 0,
      skein_snapshots_sent_open: 0,
      skein_snapshots_received_open: 0,
      skein_alarms: 0,
    }),
    skein_log_full: 0,
    skein_log_waiting_bytes: 0,
    ...(servers === 1 && { etcd_server_is_leader: 1 }),
  }
}

function lineOf(metrics: string, name: string): string {
  return metrics.split('\n').find((line) => line.startsWith(`${name} `)) ?? `nothing of ${name}`
}

function misstatements(status: ServerStatus, facts: SimCluster['facts']): readonly string[] {
  const { role, memberId, durableIndex, commitIndex, appliedIndex } = status
  const [durable, committed] = [facts.durableOf(memberId), facts.highestCommitted()]
  return [
    ...(role !== 'data' && durable !== undefined && durableIndex > durable
      ? [`reports ${durableIndex} as durable, but its disk has ${durable}`]
      : []),
    ...(commitIndex > committed ? [`reports ${commitIndex} as committed, but the commit index is ${committed}`] : []),
    ...(appliedIndex > commitIndex ? [`reports ${appliedIndex} as applied, but only ${commitIndex} as committed`] : []),
  ]
}

/**
 * Minimum applied index for a server that reports ready: what was committed well before an earlier successful probe.
 * The server has rechecked its readiness since, so it must have caught up that far.
 */
function minAppliedIndex({ ready, committed }: ReportedGroup, requestedMs: number, checksAgainMs: number): number {
  const before = ready.findLast(({ heardMs }) => heardMs <= requestedMs - checksAgainMs)
  if (before === undefined) return 0
  return committed.findLast(({ atMs }) => atMs <= before.askedMs - checksAgainMs)?.index ?? 0
}
