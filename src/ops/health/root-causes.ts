/** Reduces findings to their root causes, and drops those that are only consequences. */
import { FAILURE_KINDS, tlsHintFor, type FailureCode } from '../../platform/base/index.ts'
import type { ClusterState } from './cluster-state.ts'
import type { Finding } from './findings.ts'
import { formatList } from './format.ts'
import { lostDiskFinding } from './lost-disks.ts'

/**
 * Wording for each reason why peers refuse each other's connections: `one` if a single server differs from all
 * others, `all` otherwise.
 */
const REJECTIONS: Readonly<Record<string, { readonly one: string; readonly all: string }>> = {
  'authentication-failed': { one: 'has another cluster key than', all: 'do not have the same cluster key' },
  'wrong-cluster': { one: 'belongs to another cluster than', all: 'belong to different clusters' },
  'version-mismatch': { one: 'has no protocol in common with', all: 'have no protocol in common' },
  'certificate-refused': { one: 'cannot use TLS with', all: 'cannot use TLS with each other' },
}

/** The server that differs from the others may be the only one that is right, so these discard nothing. */
const FIXES: Readonly<Record<string, string>> = {
  'authentication-failed':
    'Give all servers the key that the cluster has used so far, in --cluster-key-file. Keep a copy of each key until they connect: access keys and tokens derive from the original one.',
  'wrong-cluster':
    'Check --data, --cluster and --cluster-token of each server. Delete no directory until you know which cluster has your data: skein get KEY --serializable --endpoints HOST:PORT, for each server alone.',
}

export const isPeerRejection = (code: string): boolean =>
  Object.hasOwn(REJECTIONS, code) || code === 'lost-disk' || code === 'peer-refused'

const refusalText = (code: string): string => REJECTIONS[code]?.all ?? 'refuse each other'

/** Builds the finding that a server and a peer reject each other. `code` is the error code. */
export function peerRejection(
  details: Pick<Finding, 'code' | 'peer' | 'changed' | 'evidence'> & { readonly server: string },
): Finding {
  const { code, server, peer, changed, evidence } = details
  const name = code === 'wrong-instance' ? 'lost-disk' : code === '' ? 'peer-refused' : code
  return {
    code: name,
    severity: 'error',
    server,
    peer,
    ...(changed !== undefined && { changed }),
    what: `${server} and ${peer ?? 'a server that connects to it'} ${refusalText(name)}.`,
    evidence,
    fix:
      tlsHintFor(evidence.join(' ')) ??
      FIXES[code] ??
      (Object.hasOwn(FAILURE_KINDS, code)
        ? FAILURE_KINDS[code as FailureCode].hint
        : 'Fix the reported error on one of the two.'),
  }
}

export function rootCausesOf(findings: readonly Finding[], cluster?: ClusterState): readonly Finding[] {
  const refusals = findings.filter(({ code }) => isPeerRejection(code))
  const codes = [...new Set(refusals.map(({ code }) => code))]
  const refused = codes.map((code) => {
    const sameCode = refusals.filter((refusal) => refusal.code === code)
    return code === 'lost-disk' ? lostDiskFinding(sameCode, cluster) : mergeRejections(sameCode)
  })
  const rest = findings.filter((finding) => !isPeerRejection(finding.code) && !followsFrom(finding, refusals, refused))
  return withReasons([...refused.filter(({ code }) => !isMismatch(code, rest)), ...rest])
}

/**
 * Merges findings of refused peer connections that have the same error code. A server that is in all of them is named.
 */
function mergeRejections(refusals: readonly Finding[]): Finding {
  const withPeer = refusals.filter(({ peer }) => peer !== undefined)
  const [first] = withPeer.length > 0 ? withPeer : refusals
  if (first === undefined) throw new Error('there is no peer rejection to merge')
  if (withPeer.length === 0) return first
  const servers = [...new Set(withPeer.flatMap(({ server, peer }) => [server ?? '', peer ?? '']))].sort()
  const commonServers = servers.filter((name) => withPeer.every(({ server, peer }) => server === name || peer === name))
  const evidence = [
    ...new Set(withPeer.flatMap((refusal) => refusal.evidence.map((line) => `${refusal.server}: ${line}`))),
  ]
  const [cause, ...more] = commonServers
  const text = REJECTIONS[first.code]
  if (cause === undefined || more.length > 0 || text === undefined)
    return { ...first, what: `${formatList(servers)} ${refusalText(first.code)}.`, evidence }
  const others = servers.filter((name) => name !== cause)
  return { ...first, server: cause, peer: undefined, what: `${cause} ${text.one} ${formatList(others)}.`, evidence }
}

/**
 * True if a finding, such as a missing link or leader, is only a consequence of peers refusing each other's
 * connections.
 */
function followsFrom(finding: Finding, refusals: readonly Finding[], causes: readonly Finding[]): boolean {
  const { code, server, peer } = finding
  if (code === 'mixed-versions') return causes.some((cause) => cause.code === 'version-mismatch')
  if (code === 'cut-off') return refusals.some((refusal) => refusal.server === server || refusal.peer === server)
  if (code !== 'peer-unreachable') return false
  const isPair = (refusal: Finding): boolean =>
    (refusal.server === server && refusal.peer === peer) || (refusal.server === peer && refusal.peer === server)
  return refusals.some(isPair)
}

function isMismatch(code: string, findings: readonly Finding[]): boolean {
  return code === 'wrong-cluster' && findings.some((finding) => finding.code === 'cluster-mismatch')
}

/** Folds the cause found in a down server's log into its `server-down` finding. */
function withReasons(findings: readonly Finding[]): readonly Finding[] {
  const reasons = new Map(
    findings.flatMap((finding) => (finding.endsServer === true ? [[finding.server, finding] as const] : [])),
  )
  const down = new Set(findings.flatMap(({ code, server }) => (code === 'server-down' ? [server] : [])))
  return findings
    .filter((finding) => finding.endsServer !== true || !down.has(finding.server))
    .map((finding): Finding => {
      const reason = finding.code === 'server-down' ? reasons.get(finding.server) : undefined
      return reason === undefined ? finding : Object.assign({}, finding, { evidence: reason.evidence, fix: reason.fix })
    })
}
