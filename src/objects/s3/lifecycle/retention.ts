/** Summarises how long a bucket keeps objects and noncurrent versions, taking all its lifecycle rules into account. */
import { fromLatin1, text } from '../../../platform/base/index.ts'
import type { VersioningResponse, RuleSummary } from '../../../protocol/wire/index.ts'
import { VERSIONS_RULE_ID, storedFlaws } from './configuration.ts'
import { hasSizeFilter, storedRules, type LifecycleRule } from './rules.ts'

const coversAllVersions = (rule: LifecycleRule): boolean =>
  rule.prefix === '' && !hasSizeFilter(rule) && rule.newerNoncurrentVersions === 0
const expiresObjects = ({ days, dateMs }: LifecycleRule): boolean => days !== undefined || dateMs !== undefined

export function retentionOf(stored: Uint8Array | undefined): Pick<VersioningResponse, 'days' | 'rules' | 'flaws'> {
  const enabled = (stored === undefined ? [] : storedRules(stored)).filter(({ isOn }) => isOn)
  const limits = enabled.filter(coversAllVersions).flatMap(({ noncurrentDays: oldDays }) => oldDays ?? [])
  const days = limits.length === 0 ? 0 : Math.min(...limits)
  const isSummarised = (rule: LifecycleRule): boolean =>
    rule.id === VERSIONS_RULE_ID && coversAllVersions(rule) && rule.noncurrentDays === days
  const listed = enabled.filter(
    (rule) => expiresObjects(rule) || (rule.noncurrentDays !== undefined && !isSummarised(rule)),
  )
  return { days, rules: listed.map(summaryOf), flaws: Array.from(storedFlaws(stored), ([id, flaw]) => ({ id, flaw })) }
}

const summaryOf = (rule: LifecycleRule): RuleSummary => ({
  id: rule.id,
  prefix: text(fromLatin1(rule.prefix)),
  hasSizeFilter: hasSizeFilter(rule),
  days: rule.days ?? 0,
  // `dateMs` 0 means that the rule has no expiration date, so dates up to 1970 are clamped to 1, which has the same
  // effect.
  dateMs: rule.dateMs === undefined ? 0 : Math.max(1, rule.dateMs),
  noncurrentDays: rule.noncurrentDays ?? 0,
  newerNoncurrentVersions: rule.newerNoncurrentVersions,
})
