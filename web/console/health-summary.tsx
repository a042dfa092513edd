/** The health summary in one sentence, followed by each finding and its fix. */
import type { ComponentChildren, JSX } from 'preact'
import { describeGroup, type Finding, type Health, isUp, withSince } from '../../src/ops/health/index.ts'
import { adviceIn } from './advice.ts'
import { CopyableCommand } from './command.tsx'
import { Badge, Icon, type Tone } from './controls.tsx'
import type { LoadedHistory } from './event-history.tsx'
import { escapeText } from './escape.ts'
import { count, formatTimestamp } from './units.ts'

type Props = {
  readonly health: Health
  /** The event history, once a server has returned it. */
  readonly known: LoadedHistory | undefined
}

export function HealthSummary({ health, known }: Props): JSX.Element {
  const all =
    known === undefined
      ? health.findings
      : withSince(health.findings, {
          ...known.record,
          responses: known.record.responses,
          incidents: known.incidents,
          diskBytesOf: () => undefined,
        })
  const worst = worstOf(all)
  // The worst finding comes first, so that its fix is directly under the headline.
  const findings = worst === undefined ? all : [worst, ...all.filter((one) => one !== worst)]
  const sinceMs = worst?.sinceMs
  const tone = worst !== undefined ? 'bad' : findings.length > 0 ? 'warn' : 'good'
  return (
    <>
      <Verdict tone={tone} headline={verdictOf(health, findings)}>
        {sinceMs !== undefined && `Since ${formatTimestamp(sinceMs)}. `}
        {escapeText(marginText(health))}
      </Verdict>
      {findings.length > 0 && (
        <ol class="card findings">
          {findings.map((finding) => (
            <FindingItem key={`${finding.code} ${finding.what}`} finding={finding} isWorst={finding === worst} />
          ))}
        </ol>
      )}
    </>
  )
}

/** Placeholder for the health summary while the survey is incomplete. */
export function HealthLoading(): JSX.Element {
  return (
    <Verdict tone="neutral" headline="Loading…">
      Checking the servers’ health.
    </Verdict>
  )
}

type VerdictProps = { readonly tone: Tone; readonly headline: string; readonly children: ComponentChildren }

function Verdict({ tone, headline, children }: VerdictProps): JSX.Element {
  return (
    <div class={`verdict ${tone}`} role="status">
      <Icon name={tone === 'good' ? 'good' : tone === 'neutral' ? 'overview' : 'alert'} />
      <h1>{headline}</h1>
      <p class="dim">{children}</p>
    </div>
  )
}

/** These problems stop all writes, so they are mentioned first. */
const BLOCKING_CODES: readonly string[] = [
  'unreachable',
  'servers-busy',
  'no-leader',
  'too-few-store',
  'alarm',
  'files-without-quorum',
]

/** Returns the most severe error finding, if any. */
function worstOf(findings: readonly Finding[]): Finding | undefined {
  const errors = findings.filter(({ severity }) => severity === 'error')
  return errors.find(({ code }) => BLOCKING_CODES.includes(code)) ?? errors[0]
}

function verdictOf({ cluster, margin }: Health, findings: readonly Finding[]): string {
  const worst = worstOf(findings)
  if (findings.length === 0) return 'The cluster is healthy.'
  if (worst === undefined) return `The cluster is available, with ${count(findings.length, 'warning')}.`
  // If no server responds, the fault may be this browser's.
  if (!cluster.probes.some(isUp)) return escapeText(worst.what)
  if (cluster.leader === undefined) return 'The cluster has no leader.'
  return margin.servers < 0 || BLOCKING_CODES.includes(worst.code)
    ? 'Part of the cluster is unavailable.'
    : 'The cluster is degraded.'
}

function marginText({ margin, cluster: { probes, leader } }: Health): string {
  const { servers, groups, isComplete } = margin
  const group = describeGroup(margin.group)
  if (leader === undefined) return 'Nothing can be written to default now.'
  if (probes.length === 1) return 'There is one server. If it fails, nothing can be read or written.'
  if (servers < 0) return `Unavailable: ${group}.`
  if (!isComplete) return 'How many more servers can fail is not known.'
  if (servers === 0)
    return margin.group === 'default'
      ? `If one more server fails, nothing can be written${groups > 1 ? ' to default' : ''}.`
      : `If one more server fails, ${group} may become unavailable.`
  const weakest = groups > 1 ? ` The weakest group is ${group}.` : ''
  return `${servers === 1 ? 'One more server' : `${servers} more servers`} can fail without an outage.${weakest}`
}

type FindingItemProps = {
  readonly finding: Finding
  /** The worst finding shows its fix at once. */
  readonly isWorst: boolean
}

function FindingItem({ finding, isWorst }: FindingItemProps): JSX.Element {
  const { severity, what, evidence, fix, sinceMs } = finding
  const { advice, command } = adviceIn(fix)
  return (
    <li>
      <details open={isWorst}>
        <summary>
          <Badge tone={severity === 'error' ? 'bad' : 'warn'}>{severity}</Badge>
          <span class="grow">{escapeText(what)}</span>
          {sinceMs !== undefined && <small>since {formatTimestamp(sinceMs)}</small>}
        </summary>
        <p>{escapeText(advice)}</p>
        {command !== undefined && <CopyableCommand command={escapeText(command)} />}
        <ul aria-label="Evidence">
          {evidence.map((line) => (
            <li key={line}>{escapeText(line)}</li>
          ))}
        </ul>
      </details>
    </li>
  )
}
