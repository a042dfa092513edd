/** Runs etcdctl, and masks cluster-specific output: ids, addresses, terms, indexes, sizes and times. */
import { spawn } from 'node:child_process'
import { etcdService, type Plain } from './etcd-proto.ts'

export type Outcome = { readonly status: number | null; readonly stdout: string; readonly stderr: string }

/** On a busy machine etcdctl's own timeouts of a few seconds are too short. */
export const LONG_TIMEOUTS: readonly string[] = ['--dial-timeout=20s', '--command-timeout=20s']
/** A command that takes longer than this counts as hung. */
const HANG_MS = 60_000

/** Splits a line into words at its spaces, except for those in quotes. */
export function argv(line: string): string[] {
  return [...line.matchAll(/"([^"]*)"|(\S+)/g)].map(([, quoted, plain]) => quoted ?? (plain as string))
}

/** Output is read byte by byte (latin1), so that binary output survives. */
export function etcdctl(
  endpoints: readonly string[],
  line: string,
  input = '',
  limitMs: number = HANG_MS,
): Promise<Outcome> {
  return new Promise((resolve, reject) => {
    const child = spawn('etcdctl', [...LONG_TIMEOUTS, `--endpoints=${endpoints.join(',')}`, ...argv(line)], {
      env: { ...process.env, ETCDCTL_API: '3' },
    })
    const hang = setTimeout(() => child.kill('SIGKILL'), limitMs)
    let stdout = ''
    let stderr = ''
    child.stdout.setEncoding('latin1').on('data', (data: string) => (stdout += data))
    child.stderr.setEncoding('latin1').on('data', (data: string) => (stderr += data))
    child.on('error', reject)
    child.on('close', (status) => {
      clearTimeout(hang)
      if (status === null) reject(new Error(`etcdctl ${line} did not end within ${limitMs} ms: ${stdout}${stderr}`))
      else resolve({ status, stdout, stderr })
    })
    // etcdctl may exit without reading all its input.
    child.stdin.on('error', () => {})
    child.stdin.end(input)
  })
}

/** Normalises the output of key-value commands. */
export function normalised(line: string, outcome: Outcome): Outcome {
  const { status } = outcome
  const plain = line.includes('-w protobuf') ? plainText(line, outcome) : clean(outcome.stdout)
  // Before 3.5, etcd's alarm responses have no header.
  const stdout = line.startsWith('alarm') ? plain.replace(/"header":\{[^}]*\},?/, '') : plain
  // A usage error shows the addresses and ids that etcdctl was given.
  return { status, stdout, stderr: clean(outcome.stderr) }
}

function clean(text: string): string {
  return text
    .replace(/"(ClusterID|MemberID|RaftTerm)" : \d+/g, '"$1" : N')
    .replace(/"(cluster_id|member_id|raft_term)":\d+/g, '"$1":N')
    .replace(/"ts":("[^"]*"|[\d.]+)/g, '"ts":"T"')
    .replace(/"caller":"[^"]*"/g, '"caller":"C"')
    .replace(/127\.0\.0\.1:\d+/g, 'ADDRESS')
    .replace(/^(http:\/\/)?ADDRESS, \d+$/gm, '$1ADDRESS, HASH')
    .replace(/endpoint:\/\/client-[0-9a-f-]+/g, 'endpoint://CLIENT')
}

/** Normalises the output of member and endpoint commands. Lines and records are compared as sets. */
export function normalisedSet(line: string, outcome: Outcome): Outcome {
  const { status } = outcome
  if (line.includes('-w protobuf')) return { status, stdout: plainText(line, outcome), stderr: clean(outcome.stderr) }
  if (line.includes('-w json') && outcome.stdout.startsWith('[')) {
    const rows = JSON.parse(outcome.stdout) as unknown[]
    return { status, stdout: sorted(rows.map((row) => JSON.stringify(row, blank))), stderr: lines(outcome.stderr) }
  }
  if (line.includes('-w json') && outcome.stdout.startsWith('{')) {
    const value = JSON.parse(outcome.stdout, (key, part: unknown) =>
      key === 'members' ? (part as unknown[]).map((member) => JSON.stringify(member, blank)).sort() : part,
    )
    return { status, stdout: JSON.stringify(value, blank), stderr: lines(outcome.stderr) }
  }
  return { status, stdout: lines(outcome.stdout), stderr: lines(outcome.stderr) }
}

function sorted(parts: readonly string[]): string {
  return [...parts].sort().join('\n')
}

function lines(text: string): string {
  return sorted(
    clean(text)
      .split('\n')
      .map((line) =>
        line
          .replace(
            /"(ID|MemberID|Leader|RaftIndex|RaftAppliedIndex|RaftTerm|DBSize|DBSizeInUse|Revision)" : \d+/g,
            '"$1" : N',
          )
          .replace(/"took":"[^"]*"|took = [^ ]+|\b[\d.]+(µs|ms|s)\b/g, 'TOOK')
          .replace(/\b[0-9a-f]{12,16}\b/g, 'ID')
          .replace(/\b3\.[45]\.\d+\b/g, 'VERSION')
          .replace(/\b[\d.]+ [kMG]?B\b/g, 'SIZE')
          // These three numbers of a status are its term, index and applied index.
          .replace(/, \d+, \d+, \d+, $/, ', T, I, I, ')
          .replace(/\| +\d+ \| +\d+ \| +\d+ \|/, '| T | I | I |')
          .replace(/-+/g, '-')
          .replace(/ +/g, ' '),
      ),
  )
}

const BLANKED = new Set(
  'cluster_id member_id raft_term revision ID leader raftIndex raftTerm raftAppliedIndex dbSize dbSizeInUse version took hash'.split(
    ' ',
  ),
)

function blank(key: string, value: unknown): unknown {
  if (BLANKED.has(key)) return typeof value
  if (typeof value === 'string') return clean(value)
  return value
}

const RESPONSES: Readonly<Record<string, readonly ['KV' | 'Cluster', string]>> = {
  put: ['KV', 'Put'],
  get: ['KV', 'Range'],
  del: ['KV', 'DeleteRange'],
  txn: ['KV', 'Txn'],
  member: ['Cluster', 'MemberList'],
}

/** Decodes `-w protobuf` output with etcd's .proto files. */
function plainText(line: string, outcome: Outcome): string {
  const [service, method] = RESPONSES[argv(line)[0] as string] as readonly ['KV' | 'Cluster', string]
  const decode = etcdService(service)[method]?.responseDeserialize
  const message = decode?.(Buffer.from(outcome.stdout, 'latin1')) as Plain & { members?: { name: string }[] }
  message.members?.sort((a, b) => (a.name < b.name ? -1 : 1))
  return JSON.stringify(message, (key, value: unknown) => {
    if (['clusterId', 'memberId', 'raftTerm', 'ID'].includes(key)) return 'N'
    return typeof value === 'string' ? clean(value) : value
  })
}
