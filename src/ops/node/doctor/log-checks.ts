/** Pure functions that diagnose server logs: failed starts, rejected peers, slow disks and more. */
import { FAILURES, type FailureCode, PHRASE } from '../../../platform/base/index.ts'
import { isPeerRejection, peerRejection, seconds, WALL_CLOCK_METRIC } from '../../health/index.ts'
import type { Finding, Scrape } from '../../health/index.ts'
import type { LogLine, ServerLog } from './read-logs.ts'

/** Log events that are harmless when rare, such as a slow fsync, are reported once they occur this many times. */
const FREQUENT_COUNT = 3
const TERMS_PER_HOUR = 10
const HOUR_MS = 3_600_000

/**
 * Diagnoses a server's log. Slowness and elections count only in the hour before `nowMs`, by default the last line's
 * time.
 */
export function examineLog(log: ServerLog, nowMs: number = log.lines.at(-1)?.timeMs ?? 0): readonly Finding[] {
  const recent = { ...log, lines: log.lines.filter(({ timeMs }) => timeMs > nowMs - HOUR_MS) }
  return [...crashesOf(log), ...rejectedPeersOf(log), ...fullDiskOf(log), ...slownessOf(recent), ...electionsOf(recent)]
}

/**
 * True if a finding from a server's log can be dropped, because the server's current metrics show whether it still
 * applies.
 */
export function isSupersededByMetrics({ code, peer }: Finding, metrics: Scrape): boolean {
  if (code === 'disk-full' || code === 'clock-jumps') return true
  if (!isPeerRejection(code)) return false
  // A server that exports its wall clock is new enough to export rejected peers too, so its log is not needed for
  // those.
  if (metrics.has(WALL_CLOCK_METRIC)) return true
  const links = metrics.get('skein_link_up') ?? []
  return links.some(({ labels, value }) => labels['peer'] === peer && labels['lane'] === 'control' && value === 1)
}

const clock = (timeMs: number): string => new Date(timeMs).toISOString().replace('T', ' ').slice(0, 19)

const evidenceLine = ({ timeMs }: LogLine, what: string): string => `${clock(timeMs)}  ${what}`
const textOf = (line: LogLine, field: string): string => {
  const value = line.fields[field]
  return typeof value === 'string' ? value : ''
}
const numberOf = (line: LogLine, field: string): number => Number(line.fields[field] ?? 0)
const linesWithEvent = ({ lines }: ServerLog, event: string): LogLine[] => lines.filter((line) => line.event === event)
const largest = (lines: readonly LogLine[], field: string): number =>
  lines.reduce((most, line) => Math.max(most, Math.abs(numberOf(line, field))), 0)

/** Finds failed starts, crashes and kills. */
function crashesOf(log: ServerLog): Finding[] {
  const { server } = log
  const findings: Finding[] = []
  const last = log.lines.findLast(({ event }) => ['serving', 'not-started', 'failed', 'stopped'].includes(event))
  if (last?.event === 'not-started') {
    const code = textOf(last, 'code')
    findings.push({
      code: code === '' ? 'not-started' : code,
      severity: 'error',
      server,
      what: `${server} did not start.`,
      evidence: [evidenceLine(last, textOf(last, 'message'))],
      // The hint of the error itself fits its cause, where that of its code may not.
      fix: (textOf(last, 'hint') || hintOf(code)) ?? 'Fix the reported error, and start the server again.',
      endsServer: true,
    })
  }
  const failures = linesWithEvent(log, 'failed')
  const failure = failures.at(-1)
  if (failure !== undefined) {
    const isUp = last !== failure
    findings.push({
      code: 'failed',
      severity: isUp ? 'warning' : 'error',
      server,
      what: `${server} exited after an error${failures.length > 1 ? `, ${failures.length} times` : ''}.`,
      evidence: [evidenceLine(failure, `${textOf(failure, 'invariant')}: ${textOf(failure, 'message')}`)],
      fix: fixOfFailure(failure),
      ...(!isUp && { endsServer: true }),
    })
  }
  const kills = uncleanRestarts(log)
  const killed = kills.at(-1)
  if (killed !== undefined && kills.length >= FREQUENT_COUNT) {
    findings.push({
      code: 'killed',
      severity: 'warning',
      server,
      what: `${server} was killed ${kills.length} times.`,
      evidence: [evidenceLine(killed, 'it started, but the previous run logged no shutdown')],
      fix: 'Find out from the system’s log what kills it. If it ran out of memory (dmesg | grep -i oom), give it more.',
    })
  }
  return findings
}

/**
 * Returns the log lines of server starts (`serving`) that follow an unclean shutdown: one with no stop or failure
 * logged.
 */
function uncleanRestarts({ lines }: ServerLog): LogLine[] {
  let isUp = false
  return lines.filter(({ event }) => {
    const isUnexpected = event === 'serving' && isUp
    if (event === 'serving') isUp = true
    else if (['asked-to-stop', 'stopping', 'stopped', 'failed'].includes(event)) isUp = false
    return isUnexpected
  })
}

function fixOfFailure(line: LogLine): string {
  // Violations of these WAL and storage engine invariants are caused by disk I/O errors, not by bugs.
  if (/^log-(?:write|sync|segment|undo)-failed$|^engine-commits$/.test(textOf(line, 'invariant')))
    return `The disk failed. ${FAILURES['disk-failed'].hint}`
  if (textOf(line, 'invariant') === 'engine-value-sound') return FAILURES['engine-damaged'].hint
  return 'Start it again, and report this line: it is a bug in Skein.'
}

function hintOf(code: string): string | undefined {
  return Object.hasOwn(FAILURES, code) ? FAILURES[code as FailureCode].hint : undefined
}

/** Finds peers that were rejected and have not connected since. */
function rejectedPeersOf(log: ServerLog): Finding[] {
  const newest = new Map<string, LogLine>()
  for (const line of log.lines) {
    const peer = textOf(line, 'peer')
    if (line.event === 'peer-refused') newest.set(`${peer} ${textOf(line, 'code')}`, line)
    // A rejected inbound connection is logged without the peer's name, and is retried every minute. So when any peer
    // connects, drop the unnamed rejections: one that persists is logged again.
    else if (line.event === 'peer-up')
      for (const key of newest.keys()) if (key.startsWith(`${peer} `) || key.startsWith(' ')) newest.delete(key)
  }
  return [...newest.values()].map((line) => {
    const code = textOf(line, 'code')
    const peer = textOf(line, 'peer')
    const message = textOf(line, 'message')
    const isOwn = message.includes(PHRASE.ownOtherInstance)
    const changed = isOwn ? log.server : message.includes(PHRASE.otherInstance) ? peer || undefined : undefined
    const evidence = [evidenceLine(line, message)]
    return peerRejection({ server: log.server, peer: peer === '' ? undefined : peer, code, changed, evidence })
  })
}

function fullDiskOf(log: ServerLog): Finding[] {
  const { server } = log
  const filled = linesWithEvent(log, 'disk-full').at(-1)
  const relieved = linesWithEvent(log, 'disk-has-space').at(-1)
  if (filled === undefined || (relieved !== undefined && relieved.timeMs >= filled.timeMs)) return []
  const { hint: fix } = FAILURES['disk-full']
  const what = `The disk of ${server} is full.`
  return [{ code: 'disk-full', severity: 'error', server, what, evidence: [evidenceLine(filled, 'disk-full')], fix }]
}

function slownessOf(log: ServerLog): Finding[] {
  return [...slowDiskOf(log), ...slowLoopOf(log)]
}

function slowDiskOf(log: ServerLog): Finding[] {
  const { server } = log
  const findings: Finding[] = []
  const slow = linesWithEvent(log, 'slow-sync')
  const slowest = slow.at(-1)
  if (slowest !== undefined && slow.length >= FREQUENT_COUNT) {
    findings.push({
      code: 'slow-disk',
      severity: 'warning',
      server,
      what: `The disk of ${server} is slow: syncs took more than a second.`,
      evidence: [
        evidenceLine(slowest, `slow-sync ${seconds(numberOf(slowest, 'tookMs'))}`),
        `${slow.length} in all, the longest ${seconds(largest(slow, 'tookMs'))}`,
      ],
      fix: 'Put its data directory on a dedicated SSD.',
    })
  }
  return findings
}

function slowLoopOf(log: ServerLog): Finding[] {
  const { server } = log
  const findings: Finding[] = []
  const delays = linesWithEvent(log, 'loop-delayed')
  const latest = delays.at(-1)
  if (latest !== undefined && delays.length >= FREQUENT_COUNT) {
    findings.push({
      code: 'slow-loop',
      severity: 'warning',
      server,
      what: `The event loop of ${server} was often blocked.`,
      evidence: [
        evidenceLine(latest, `loop-delayed ${seconds(numberOf(latest, 'delayMs'))}`),
        `${delays.length} in all, the longest ${seconds(largest(delays, 'delayMs'))}`,
      ],
      fix: 'Give it more CPU, or more memory if it swaps. If an application embeds it, keep long computations out of its thread.',
    })
  }
  const jumps = linesWithEvent(log, 'clock-jumped')
  const jumped = jumps.at(-1)
  if (jumped !== undefined) {
    findings.push({
      code: 'clock-jumps',
      severity: 'warning',
      server,
      what: `The wall clock of ${server} was set while it ran.`,
      evidence: [evidenceLine(jumped, `clock-jumped by ${seconds(numberOf(jumped, 'byMs'))}, ${jumps.length} in all`)],
      fix: 'Use an NTP client that slews the clock, such as chrony. Certificates and logs depend on the wall clock, but consensus does not.',
    })
  }
  const failed = linesWithEvent(log, 'snapshot-sent').filter((line) => line.fields['success'] === false)
  const lastFailed = failed.at(-1)
  if (lastFailed !== undefined && failed.length >= FREQUENT_COUNT) {
    findings.push({
      code: 'snapshots-failing',
      severity: 'warning',
      server,
      what: `${server} failed ${failed.length} times to send a snapshot.`,
      evidence: [evidenceLine(lastFailed, textOf(lastFailed, 'why'))],
      fix: 'See the log of the receiving server. Often its disk is full, or the network drops long-lived connections.',
    })
  }
  return findings
}

function electionsOf(log: ServerLog): Finding[] {
  const changes = linesWithEvent(log, 'raft-change')
  const terms = new Set(changes.map((line) => numberOf(line, 'term')))
  const last = changes.at(-1)
  if (last === undefined || terms.size <= TERMS_PER_HOUR) return []
  return [
    {
      code: 'leader-changes',
      severity: 'warning',
      server: log.server,
      what: 'Leader elections are frequent.',
      evidence: [
        evidenceLine(last, `term ${numberOf(last, 'term')}, ${textOf(last, 'leader') || 'no server'} leads`),
        `${terms.size} terms within an hour`,
      ],
      fix: 'Look for a slow disk, a busy CPU or an unreliable network. If the servers are far apart, raise --election-timeout.',
    },
  ]
}
