/**
 * HTTP health probes as in etcd 3.5: `/health`, `/livez` (for supervisors; passes without a quorum) and `/readyz` (for
 * load balancers). Source: etcd 3.5 `server/etcdserver/api/etcdhttp/health.go`.
 */
import { utf8, type Metric } from '../../platform/base/index.ts'
import type { HttpResponse } from '../listener/index.ts'
import type { Requests } from '../../cluster/member/index.ts'
import { alarmName } from './maintenance.ts'
import { ProbeResults } from './probe-metrics.ts'

type ProbedRequests = Pick<Requests, 'alarms' | 'problem' | 'status'>
/** Why a server that has caught up is not ready: it still waits for replicas, or has been replaced. */
export type Backfill = () => string | undefined
type Check = (requests: ProbedRequests, backfill: Backfill) => string | undefined

const CHECKS = {
  data_corruption: (requests) => (alarmsOf(requests).includes('CORRUPT') ? 'alarm activated: CORRUPT' : undefined),
  // This check always passes: a storage engine failure stops the server, so a responding server can read its state.
  serializable_read: () => undefined,
  linearizable_read: (requests) => requests.problem('data'),
  // A permanent learner passes the `non_learner` check, because Skein's learners serve all RPCs.
  non_learner: (requests, backfill) => backfill() ?? requests.problem('vote'),
} as const satisfies Readonly<Record<string, Check>>
type CheckName = keyof typeof CHECKS
/** The result of one health check. `why` is the reason for failure, or undefined if it passed. */
type Checked = { readonly name: CheckName; readonly why: string | undefined }

const PROBES: ReadonlyMap<string, readonly CheckName[]> = new Map([
  ['livez', ['serializable_read']],
  ['readyz', ['data_corruption', 'serializable_read', 'linearizable_read', 'non_learner']],
])

/** Why `/readyz` fails, or undefined if it passes. */
export const whyNotReady = (requests: ProbedRequests, backfill: Backfill): string | undefined =>
  PROBES.get('readyz')
    ?.map((name) => CHECKS[name](requests, backfill))
    .find((reason) => reason !== undefined)

export type Probes = {
  /** Answers an HTTP health probe, or returns undefined if the path is not a probe. */
  readonly answer: (path: string, query: string) => HttpResponse | undefined
  readonly metrics: () => readonly Metric[]
}

export function createProbes(requests: ProbedRequests, backfill: Backfill): Probes {
  const results = new ProbeResults()
  const check = (probe: string, names: readonly CheckName[]): readonly Checked[] =>
    names.map((name) => {
      const reason = CHECKS[name](requests, backfill)
      results.count(probe, name, reason === undefined)
      return { name, why: reason }
    })
  return {
    metrics: () => results.metrics(),
    answer(path, query) {
      const parameters = new URLSearchParams(query)
      if (path === '/health') {
        const response = health(requests, parameters)
        results.countHealth(response.status === 200)
        return response
      }
      const isVerbose = parameters.has('verbose')
      for (const [probe, names] of PROBES) {
        if (path === `/${probe}`) {
          const left = parameters.getAll('exclude')
          const checked = check(
            probe,
            names.filter((name) => !left.includes(name)),
          )
          // Without a query, `/readyz` keeps the short body of older versions, which scripts may compare.
          return probeResponse(requests, checked, isVerbose, probe === 'readyz' && query === '')
        }
        const only = names.filter((name) => path === `/${probe}/${name}`)
        if (only.length > 0) return probeResponse(requests, check(probe, only), isVerbose, false)
      }
      return undefined
    },
  }
}

/**
 * Answers `/health`. `exclude=ALARM` ignores an alarm. `serializable=true` checks only this server, so it passes
 * without a leader.
 */
function health(requests: ProbedRequests, parameters: URLSearchParams): HttpResponse {
  const overlooked = parameters.getAll('exclude')
  const alarm = alarmsOf(requests).find((name) => !overlooked.includes(name))
  const isAlone = parameters.get('serializable') === 'true'
  const reason = alarm === undefined ? (isAlone ? '' : whyUnready(requests)) : `ALARM ${alarm}`
  return {
    status: reason === '' ? 200 : 503,
    contentType: 'application/json',
    body: utf8(`${JSON.stringify({ health: String(reason === ''), reason })}\n`),
  }
}

function whyUnready(requests: ProbedRequests): string {
  if (requests.status().leader === undefined) return 'RAFT NO LEADER'
  const problem = requests.problem()
  return problem === undefined ? '' : `RANGE ERROR:${problem}`
}

function probeResponse(
  requests: ProbedRequests,
  checked: readonly Checked[],
  isVerbose: boolean,
  isOld: boolean,
): HttpResponse {
  const lines = checked.map(({ name, why: reason }) =>
    reason === undefined ? `[+]${name} ok\n` : `[-]${name} failed: ${reason}\n`,
  )
  const failed = checked.filter(({ why: reason }) => reason !== undefined)
  if (failed.length === 0) return text(200, `${isVerbose ? lines.join('') : ''}ok\n`)
  const isOnlyUnready = failed.every(({ name }) => name === 'linearizable_read' || name === 'non_learner')
  const reason = failed[0]?.name === 'non_learner' ? failed[0].why : (requests.problem() ?? failed[0]?.why)
  return text(503, isOld && isOnlyUnready ? `${reason}\n` : lines.join(''))
}

function alarmsOf(requests: ProbedRequests): readonly string[] {
  return requests.alarms().map(alarmName)
}

function text(status: number, body: string): HttpResponse {
  return { status, contentType: 'text/plain; charset=utf-8', body: utf8(body) }
}
