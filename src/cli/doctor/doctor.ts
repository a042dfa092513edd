/**
 * `skein doctor`: prints each problem of a cluster with its evidence and a fix. It is read-only, and uses the servers'
 * status and metrics, and their logs if they are local.
 */
import { statfs } from 'node:fs/promises'
import { diagnose } from '../../ops/doctor/index.ts'
import type { Finding, LargeCluster, LiveState } from '../../ops/health/index.ts'
import {
  examineInodes,
  errorsFirst,
  isClusterUnreachable,
  mergeFindings,
  rootCausesOf,
  withSince,
  WORST_COUNT,
} from '../../ops/health/index.ts'
import type { ServerLog } from '../../ops/node/doctor/index.ts'
import {
  examineFileSystem,
  examineLog,
  examineSpace,
  isDirectory,
  isSupersededByMetrics,
  readLogs,
} from '../../ops/node/doctor/index.ts'
import { readClusterFile } from '../../ops/node/supervisor/index.ts'
import { diskSpaceOf } from '../../platform/world/node/index.ts'
import { CLIENT_OPTIONS, withSession } from '../client-session.ts'
import { secondOf } from '../cluster/status-history.ts'
import { surveyorOf } from '../cluster/survey.ts'
import { EXIT, usage } from '../exit.ts'
import { withFlags } from '../flag-wording.ts'
import { clusterOptions } from '../follow-up.ts'
import { flag, type OptionSpecs, type Parsed, warnIfGiven } from '../options.ts'
import { paint, type Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { commandsFor } from './doctor-commands.ts'
import { publicPatternsOf } from './doctor-public.ts'

export const DOCTOR_OPTIONS: OptionSpecs = {
  ...CLIENT_OPTIONS,
  all: flag('ask every server of a large cluster, and search large tables for duplicates to their end'),
}

export async function doctor(parsed: Parsed, output: Output): Promise<number> {
  const [directory, ...rest] = parsed.positionals
  if (rest.length > 0) usage('skein doctor takes one directory, of a cluster or of a server')
  if (directory !== undefined && !isDirectory(directory)) usage(`there is no directory ${directory}`)
  // One server's data directory does not list the cluster's endpoints, so only that server's log and disk are examined.
  if (directory !== undefined && readClusterFile(directory) === undefined && parsed.text('endpoints') === undefined) {
    warnIfGiven(parsed, Object.keys(DOCTOR_OPTIONS), 'for the directory of one server, without --endpoints')
    const logs = readLogs(directory)
    if (logs.length === 0) usage('there is nothing to examine: no server to ask, and no server.log in that directory')
    const findings = [...(await examineDisk(directory, true)), ...logs.flatMap((log) => examineLog(log))]
    return report(output, { servers: 0, logs, findings })
  }
  if (directory !== undefined) warnIfGiven(parsed, ['data'], 'if a directory is given')
  const findsServers = directory !== undefined && parsed.text('endpoints') === undefined
  const withDirectory: Parsed = {
    ...parsed,
    text: (name) => (name === 'data' && findsServers ? directory : parsed.text(name)),
  }
  return withSession(withDirectory, async (session) => {
    const { world, options, endpoints } = session
    const commands = commandsFor(endpoints, options.tls !== undefined, clusterOptions(parsed))
    const {
      live,
      large: largeCluster,
      history,
      denied,
      unfinished,
      findings: reported,
    } = await diagnose({ ...surveyorOf(session), world, options, commands }, parsed.flag('all'))
    const dataDirectory = directory ?? endpoints.directory
    const logs = dataDirectory === undefined ? [] : readLogs(dataDirectory)
    const lacksMetrics = live.scrapes.every((scrape) => scrape === undefined)
    const findings = [
      ...reported.map(escapeFinding),
      ...(dataDirectory === undefined ? [] : await examineDisk(dataDirectory, lacksMetrics)),
      ...logs.flatMap((log) => examineLogOf(log, live)),
    ]
    const servers = isClusterUnreachable(live.cluster) ? 0 : live.cluster.probes.length
    const publicObjects = await publicPatternsOf(session, live.cluster)
    const examined = {
      servers,
      large: largeCluster,
      logs,
      publicObjects,
      denied,
      unfinished: unfinished.map(inOneLine),
      findings: withSince(findings, history),
    }
    return report(output, examined, live.cluster)
  })
}

/** Findings quote what users have stored, such as the ids of lifecycle rules. */
const escapeFinding = (finding: Finding): Finding => ({
  ...finding,
  what: inOneLine(finding.what),
  evidence: finding.evidence.map(inOneLine),
})

/** Diagnoses a server's log file. Drops findings for which the server's current metrics give newer information. */
function examineLogOf(log: ServerLog, { cluster, scrapes }: LiveState): readonly Finding[] {
  const metrics = scrapes[cluster.probes.findIndex(({ name }) => name === log.server)]
  if (metrics === undefined) return examineLog(log)
  return examineLog(log, Date.now()).filter((finding) => !isSupersededByMetrics(finding, metrics))
}

/**
 * Checks the data directory's file system type. Checks free space too if no server's metrics, which report it, were
 * read.
 */
async function examineDisk(directory: string, lacksMetrics: boolean): Promise<readonly Finding[]> {
  const stats = await statfs(directory)
  const space = lacksMetrics ? await diskSpaceOf(directory) : undefined
  return [
    ...examineFileSystem(directory, stats),
    ...(space === undefined ? [] : examineSpace(directory, space)),
    ...(space?.inodes === undefined ? [] : examineInodes(directory, space.inodes)),
  ]
}

type Examined = {
  /** The number of servers examined, or 0 if only logs were read. */
  readonly servers: number
  /** Set if only some servers of a large cluster were examined. */
  readonly large?: LargeCluster | undefined
  readonly logs: readonly ServerLog[]
  /** What anonymous clients can read. That is intended, so it is no finding. */
  readonly publicObjects?: readonly string[]
  /** What this user may not examine. */
  readonly denied?: readonly string[]
  /** The tables that were not searched to their end. */
  readonly unfinished?: readonly string[]
  readonly findings: readonly Finding[]
}

function report(output: Output, examined: Examined, cluster?: LiveState['cluster']): number {
  const { servers, large: largeCluster, logs, publicObjects = [], denied = [], unfinished = [], findings } = examined
  const rootCauses = errorsFirst(rootCausesOf(findings, cluster)).map((finding) =>
    Object.assign({}, finding, { fix: withFlags(finding.fix) }),
  )
  if (output.json) {
    output.object({
      healthy: rootCauses.length === 0,
      servers,
      ...(largeCluster && { members: largeCluster.servers }),
      logs: logs.map(({ path }) => path),
      ...(publicObjects.length > 0 && { public: publicObjects }),
      ...(denied.length > 0 && { denied }),
      ...(unfinished.length > 0 && { unfinished }),
      findings: rootCauses,
    })
  } else for (const line of render({ ...examined, findings: rootCauses }, output)) output.print(line)
  return rootCauses.length === 0 ? EXIT.ok : EXIT.refused
}

function render(
  { findings, servers, large: largeCluster, logs, publicObjects = [], denied = [], unfinished = [] }: Examined,
  output: Output,
): string[] {
  const scopeText = [
    ...(servers > 0
      ? [`${servers}${largeCluster ? ` of ${largeCluster.servers}` : ''} ${servers === 1 ? 'server' : 'servers'}`]
      : []),
    ...(logs.length > 0 ? [`the last day of ${logs.length} ${logs.length === 1 ? 'log' : 'logs'}`] : []),
  ].join(' and ')
  const merged = mergeFindings(findings)
  const maxShown = largeCluster === undefined ? Infinity : WORST_COUNT
  const linesOf = ({ severity, what, evidence, fix, sinceMs }: Finding): string[] => [
    `${paint(output, severity === 'error' ? 'red' : 'yellow', severity === 'error' ? 'error' : 'warning')}  ${what}`,
    ...evidence.slice(0, maxShown).map((line) => `    seen: ${line}`),
    ...(sinceMs === undefined ? [] : [`    since: ${secondOf(sinceMs)}`]),
    `    do:   ${fix}`,
    '',
  ]
  const lines = merged.slice(0, maxShown).flatMap(linesOf)
  const count = merged.length === 1 ? '1 finding' : `${merged.length} findings`
  const conclusion =
    findings.length === 0
      ? paint(output, 'green', `Healthy: looked at ${scopeText}.`)
      : `${count}${scopeText === '' ? '' : ` in ${scopeText}`}.`
  const truncationNote = merged.length > maxShown ? `The first ${maxShown} are shown. ` : ''
  const publicLines =
    publicObjects.length === 0 ? [] : [`Public, readable without a signature: ${publicObjects.join(', ')}`]
  return [
    ...lines,
    ...publicLines,
    ...(denied.length === 0 ? [] : [`Not examined, for lack of permission: ${denied.join(', ')}`]),
    ...(unfinished.length === 0
      ? []
      : [`Not fully searched for duplicates, which needs --all and a ready index: ${unfinished.join(', ')}`]),
    conclusion,
    ...(largeCluster ? [`${truncationNote}Pass --all to examine every server.`] : []),
  ]
}
