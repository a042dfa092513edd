/** Describes the cluster's size for `skein scale`, the console and `skein doctor`. */
import type { ScalingStatus } from '../../protocol/wire/index.ts'
import type { Finding } from './findings.ts'
import { formatDuration } from './format.ts'

const SHOWN_NAMES = 5

const listOf = (names: readonly string[]): string =>
  names.slice(0, SHOWN_NAMES).join(', ') + (names.length > SHOWN_NAMES ? ` and ${names.length - SHOWN_NAMES} more` : '')

/** The advice, its reasons, the policy and what is under way, one sentence each. */
export function describeScaling(status: ScalingStatus): readonly string[] {
  const { members, needed, policy, reasons, bottlenecks, draining, emptySlots } = status
  const sizeText = `The cluster has ${members} ${members === 1 ? 'server' : 'servers'}`
  const reason = reasons.map(({ text }) => text).join('; ')
  const target = policy?.targetUtilizationPercent
  return [
    `${sizeText} and needs ${needed === members ? 'no more' : needed}${reason && `: ${reason}`}.`,
    ...bottlenecks.map(({ text }) => `More servers would not help ${text}.`),
    ...(emptySlots.length > 0 ? [`Waiting for the hook to start ${listOf(emptySlots)}.`] : []),
    ...(draining.length > 0 ? [`Draining ${listOf(draining)}.`] : []),
    policy === undefined
      ? 'This is only advice: there is no scaling policy.'
      : `Policy: ${policy.min} to ${policy.max} servers${target === undefined ? '' : ` at ${target} % utilisation`}, shrinking after ${formatDuration(policy.shrinkAfterMs)}.`,
  ]
}

export function examineScaling({ policy, needed, reasons }: ScalingStatus): readonly Finding[] {
  if (policy === undefined) return []
  const stuck = reasons.filter(({ kind }) => kind === 'empty-slots').map(({ text }) => text)
  const findings: Finding[] = []
  if (stuck.length > 0)
    findings.push({
      code: 'empty-slots',
      severity: 'warning',
      what: 'Servers that the scaling policy asks for have not joined',
      evidence: stuck,
      fix: 'Check that the hook runs, and read its output and the logs of those servers.',
    })
  if (needed > policy.max && stuck.length < reasons.length)
    findings.push({
      code: 'scaling-maximum',
      severity: 'warning',
      what: `The cluster needs ${needed} servers, and the scaling policy allows ${policy.max}`,
      evidence: reasons.map(({ text }) => text),
      fix: 'Raise the maximum of the policy, or lower the load.',
    })
  return findings
}
