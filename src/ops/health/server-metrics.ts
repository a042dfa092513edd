/** Health checks on one server's metrics: disk, latency, file descriptors, elections and certificates. */
import { WALL_CLOCK_METRIC } from './clock-skew.ts'
import { type Finding, gibibytes, percent } from './findings.ts'
import { type Scrape, quantileOf, singleSample } from './prometheus.ts'

/** Thresholds for findings, from etcd's documentation and alerting rules. */
const DISK_LOW = 0.1
const INODES_LOW = 0.2
const DISK_VERY_LOW = 0.02
const SLOW_SYNC_S = 0.1
const SLOW_LOOP_S = 0.1
const FILE_DESCRIPTORS_USED = 0.8
const MIN_FILE_DESCRIPTORS = 4_096
const CHANGES_PER_HOUR = 20
const MIN_UPTIME_S = 120
const MIN_SAMPLES = 100
const DAY_S = 86_400
const CERTIFICATE_DAYS = 14
const CERTIFICATE_LIFETIME_FRACTION = 0.25

export function examineMetrics(server: string, metrics: Scrape, nowMs: number): Finding[] {
  return [
    ...diskOf(server, metrics),
    ...inodesOf(server, metrics),
    ...slowness(server, metrics),
    ...fileDescriptorsOf(server, metrics),
    ...frequentElections(server, metrics, nowMs),
    ...expiringCertificates(server, metrics),
  ]
}

/** The display name and renewal advice for a TLS certificate, CA or revocation list that is about to expire. */
const EXPIRING: Readonly<Record<string, readonly [what: string, fix: string]>> = {
  certificate: ['TLS certificate', 'Issue a new one and replace its files: no restart is needed.'],
  authority: [
    'CA that issued the TLS certificate',
    'Create a new CA, and trust both until all certificates are renewed.',
  ],
  revocations: ['certificate revocation list', 'Make a new list and replace the file of --tls-crl.'],
}

/** Reports certificates that expire soon, by the same rule as the Prometheus alert. */
function expiringCertificates(server: string, metrics: Scrape): Finding[] {
  return (metrics.get('skein_tls_left_seconds') ?? []).flatMap(({ labels: { of = '' }, value: leftS }) => {
    const lifetimeS = metrics.get('skein_tls_lifetime_seconds')?.find(({ labels }) => labels['of'] === of)?.value
    const [name, fix] = EXPIRING[of] ?? [of, 'Renew it.']
    if (leftS >= CERTIFICATE_DAYS * DAY_S || leftS / (lifetimeS ?? Infinity) >= CERTIFICATE_LIFETIME_FRACTION) return []
    const days = Math.floor(leftS / DAY_S)
    const expiryText =
      leftS <= 0 ? 'has expired' : days === 0 ? 'expires today' : `expires in ${days} ${days === 1 ? 'day' : 'days'}`
    const severity = leftS <= 0 ? ('error' as const) : ('warning' as const)
    const evidence = [`skein_tls_left_seconds{of="${of}"} ${Math.round(leftS)}`]
    return [
      { code: 'certificate-ends', severity, server, what: `The ${name} of ${server} ${expiryText}.`, evidence, fix },
    ]
  })
}

function diskOf(server: string, metrics: Scrape): Finding[] {
  const free = singleSample(metrics, 'skein_disk_free_bytes')
  const size = singleSample(metrics, 'skein_disk_size_bytes')
  const space = free !== undefined && size !== undefined ? `${gibibytes(free)} of ${gibibytes(size)} are free` : ''
  const fix =
    'Free space on the disk of its data directory, or make the disk larger. The server then resumes automatically.'
  if (singleSample(metrics, 'skein_log_full') === 1) {
    const evidence = ['skein_log_full 1', ...(space === '' ? [] : [space])]
    const what = `The disk of ${server} is full: it writes nothing.`
    return [{ code: 'disk-full', severity: 'error', server, what, evidence, fix }]
  }
  if (singleSample(metrics, 'skein_snapshot_too_large') === 1) {
    const evidence = ['skein_snapshot_too_large 1', ...(space === '' ? [] : [space])]
    const what = `${server} cannot catch up: its disk has no room for a Raft snapshot beside its old data.`
    const advice = 'Make the disk larger, or delete data and run skein compact. The server then resumes automatically.'
    return [{ code: 'disk-full', severity: 'error', server, what, evidence, fix: advice }]
  }
  if (free === undefined || size === undefined || size === 0 || free / size >= DISK_LOW) return []
  const severity = free / size < DISK_VERY_LOW ? 'error' : 'warning'
  const what = `The disk of ${server} is nearly full: ${percent(free / size)} is free.`
  return [{ code: 'disk-nearly-full', severity, server, what, evidence: [space], fix }]
}

function inodesOf(server: string, metrics: Scrape): Finding[] {
  const free = singleSample(metrics, 'skein_disk_free_inodes')
  const total = singleSample(metrics, 'skein_disk_inodes')
  if (free === undefined || total === undefined) return []
  return examineInodes(server, { free, total }).map((finding) => Object.assign(finding, { server }))
}

/** `owner` is the server or directory whose disk it is. */
export function examineInodes(
  owner: string,
  { free, total }: { readonly free: number; readonly total: number },
): Finding[] {
  if (free / total > INODES_LOW) return []
  return [
    {
      code: 'few-inodes',
      severity: 'warning',
      what: `The disk of ${owner} is running out of inodes: ${percent(1 - free / total)} are in use.`,
      evidence: [`${free} of ${total} inodes are free`],
      fix: 'Delete objects or other files, add a server, or move to a file system with more inodes.',
    },
  ]
}

function slowness(server: string, metrics: Scrape): Finding[] {
  const findings: Finding[] = []
  const sync = quantileOf(metrics, 'etcd_disk_wal_fsync_duration_seconds', 0.99)
  if (sync !== undefined && sync.count >= MIN_SAMPLES && sync.bound > SLOW_SYNC_S) {
    findings.push({
      code: 'slow-disk',
      severity: 'warning',
      server,
      what: `The disk of ${server} is slow: every write waits for it.`,
      evidence: [`p99 fsync latency is above ${SLOW_SYNC_S * 1000} ms (of ${sync.count} since its start)`],
      fix: 'Put its data directory on a dedicated SSD.',
    })
  }
  const loop = quantileOf(metrics, 'skein_loop_delay_seconds', 0.99)
  if (loop !== undefined && loop.count >= MIN_SAMPLES && loop.bound > SLOW_LOOP_S) {
    findings.push({
      code: 'slow-loop',
      severity: 'warning',
      server,
      what: `The event loop of ${server} is often blocked, so heartbeats and answers are late.`,
      evidence: [`p99 event loop delay is above ${SLOW_LOOP_S * 1000} ms (of ${loop.count} since its start)`],
      fix: 'Give it more CPU. If an application embeds it, keep long computations out of its thread.',
    })
  }
  return findings
}

function fileDescriptorsOf(server: string, metrics: Scrape): Finding[] {
  const openCount = singleSample(metrics, 'process_open_fds')
  const maxOpen = singleSample(metrics, 'process_max_fds')
  if (openCount === undefined || maxOpen === undefined) return []
  const fix = 'Raise its limit: LimitNOFILE=65536 in its unit, or ulimit -n 65536 before it starts.'
  const evidence = [`${openCount} of ${maxOpen} files and sockets are open`]
  if (openCount / maxOpen > FILE_DESCRIPTORS_USED) {
    const what = `${server} is running out of file descriptors.`
    return [{ code: 'few-files', severity: 'error', server, what, evidence, fix }]
  }
  if (maxOpen >= MIN_FILE_DESCRIPTORS) return []
  const what = `${server} may open only ${maxOpen} files and sockets: each client takes one.`
  return [{ code: 'few-files', severity: 'warning', server, what, evidence, fix }]
}

function frequentElections(server: string, metrics: Scrape, nowMs: number): Finding[] {
  const findings: Finding[] = []
  const started = singleSample(metrics, 'process_start_time_seconds')
  const changes = singleSample(metrics, 'etcd_server_leader_changes_seen_total')
  const uptime = started === undefined ? 0 : nowMs / 1000 - started
  const span = uptime < 7_200 ? `${Math.round(uptime / 60)} minutes` : `${Math.round(uptime / 3600)} hours`
  if (changes !== undefined && uptime > MIN_UPTIME_S && changes / Math.max(1, uptime / 3600) > CHANGES_PER_HOUR) {
    findings.push({
      code: 'leader-changes',
      severity: 'warning',
      server,
      what: `${server} has seen frequent leader changes.`,
      evidence: [`${changes} changes in ${span}`],
      fix: 'Look for a slow disk, a busy CPU or an unreliable network. If the servers are far apart, raise --election-timeout.',
    })
  }
  const jumps = singleSample(metrics, 'skein_clock_jumps_total') ?? 0
  // Report wall clock jumps only if the server does not export its time for the clock skew check: a jump may be a
  // correction.
  if (jumps > 0 && !metrics.has(WALL_CLOCK_METRIC)) {
    findings.push({
      code: 'clock-jumps',
      severity: 'warning',
      server,
      what: `The wall clock of ${server} was set while it ran.`,
      evidence: [`skein_clock_jumps_total ${jumps}`],
      fix: 'Use an NTP client that slews the clock, such as chrony. Certificates and logs depend on the wall clock, but consensus does not.',
    })
  }
  return findings
}
