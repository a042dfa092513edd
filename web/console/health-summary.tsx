/** The health summary in one sentence, followed by each finding and its fix. */
import type { JSX } from 'preact'
import { describeGroup, type Finding, type Health, withSince } from '../../src/ops/health/index.ts'
import { adviceIn } from './advice.ts'
import { CopyableCommand } from './command.tsx'
import type { LoadedHistory } from './event-history.tsx'
import { escapeText } from './escape.ts'
import { formatTimestamp } from './units.ts'

type Props = {
  readonly health: Health
  /** The event history, once a server has returned it. */
  readonly known: LoadedHistory | undefined
}

export function HealthSummary({ health, known }: Props): JSX.Element {
  const all =
    known === undefined
      ? health.findings
      : withSince(health.findings, { ...known.record, story: known.story, diskBytesOf: () => undefined })
  const worst = worstOf(all)
  // The worst finding comes first, so that its fix is directly under the headline.
  const findings = worst === undefined ? all : [worst, ...all.filter((one) => one !== worst)]
  const sentence = sentenceOf(findings)
  const sinceMs = worst?.sinceMs
  return (
    <>
      <div role="status">
        <h1>{sentence}</h1>
        <p class="dim">
          {sinceMs !== undefined && `Since ${formatTimestamp(sinceMs)}. `}
          {escapeText(marginText(health))}
        </p>
      </div>
      {findings.length > 0 && (
        <ol class="findings">
          {findings.map((finding) => (
            <FindingItem
              key={`${finding.code} ${finding.what}`}
              finding={finding}
              isTold={escapeText(finding.what) === sentence}
            />
          ))}
        </ol>
      )}
    </>
  )
}

/** Placeholder for the health summary while the survey is incomplete. */
export function HealthLoading(): JSX.Element {
  return (
    <div role="status">
      <h1 class="dim">Looking…</h1>
      <p class="dim">Checking the servers’ health.</p>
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

function sentenceOf(findings: readonly Finding[]): string {
  const worst = worstOf(findings)
  if (worst !== undefined) return escapeText(worst.what)
  if (findings.length === 0) return 'All is well.'
  return findings.length === 1
    ? 'All works. One thing could be better.'
    : `All works. ${findings.length} things could be better.`
}

function marginText({ margin, standing: { asked, leader } }: Health): string {
  const { servers, groups, isComplete } = margin
  const group = describeGroup(margin.group)
  if (leader === undefined) return 'Nothing can be written to default now.'
  if (asked.length === 1) return 'There is one server. If it fails, nothing can be read or written.'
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
  /** True if the headline already states this finding. */
  readonly isTold: boolean
}

function FindingItem({ finding, isTold }: FindingItemProps): JSX.Element {
  const { severity, what, evidence, fix, sinceMs } = finding
  const { advice, command } = adviceIn(fix)
  return (
    <li class={severity}>
      {!isTold && (
        <p class="what">
          {escapeText(what)} {sinceMs !== undefined && <small>Since {formatTimestamp(sinceMs)}</small>}
        </p>
      )}
      <p>{escapeText(advice)}</p>
      {command !== undefined && <CopyableCommand command={escapeText(command)} />}
      <details>
        <summary>Evidence</summary>
        <ul>
          {evidence.map((line) => (
            <li key={line}>{escapeText(line)}</li>
          ))}
        </ul>
      </details>
    </li>
  )
}
