/** `skein bucket versions` configures versioning, and `skein object undelete` restores deleted objects. */
import type { BucketVersions, Client, Expiration } from '../../client/index.ts'
import { describeExpirations, describeRule } from '../../client/index.ts'
import { EXIT, usage } from '../exit.ts'
import { commandName } from '../command-name.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { sinceOf } from '../since.ts'

const utcDay = (ms: number): string => new Date(ms).toISOString().slice(0, 10)

/**
 * Sets how long a bucket keeps noncurrent versions. `word` is such as `30d`, or `off`; empty prints the current
 * setting.
 */
export async function changeVersions(client: Client, bucket: string, word: string, output: Output): Promise<void> {
  const [, days] = /^(\d{1,5})d$/.exec(word) ?? []
  if (word !== '' && word !== 'off' && days === undefined)
    return usage(`the retention must be a number of days, such as 30d, or off, not ${word}`)
  const change = days === undefined ? 'off' : { days: Number(days) }
  const versions = await (word === '' ? client.buckets.versions(bucket) : client.buckets.keepVersions(bucket, change))
  if (output.json) return output.object({ bucket, ...versions })
  output.print(describe(bucket, versions))
  for (const rule of versions.rules ?? []) output.print(inOneLine(describeRule(rule, utcDay)))
}

function describe(bucket: string, { state, days, rules = [] }: BucketVersions): string {
  const limit = days ?? Number.POSITIVE_INFINITY
  const hasEarlier = rules.some(({ noncurrentDays }) => noncurrentDays > 0 && noncurrentDays < limit)
  const after = `They expire after ${days === 1 ? '1 day' : `${days} days`}${hasEarlier ? ', or earlier by the rules below' : ''}.`
  const never = hasEarlier ? 'Only the rules below expire them.' : 'No lifecycle rule expires them.'
  const expiryText = days === undefined ? never : after
  if (state === 'never')
    return `${bucket} keeps no old versions. Keep them for 30 days: ${commandName()} bucket versions ${bucket} 30d`
  if (state === 'off') return `${bucket} no longer keeps new versions, and still has the earlier ones. ${expiryText}`
  return `${bucket} keeps overwritten and deleted versions. ${expiryText}`
}

export async function undelete(client: Client, location: string, parsed: Parsed, output: Output): Promise<number> {
  const since = parsed.text('since')
  if (since === undefined) return usage(`usage: ${commandName()} object undelete BUCKET/PREFIX --since 1h [--dry-run]`)
  const slash = location.indexOf('/')
  const bucket = slash === -1 ? location : location.slice(0, slash)
  const prefix = slash === -1 ? '' : location.slice(slash + 1)
  const isDryRun = parsed.flag('dry-run')
  const window = sinceOf(since)
  const withinMs = 'withinMs' in window ? window.withinMs : Math.max(0, Date.now() - window.since.getTime())
  const expired = parsed.flag('expired')
  const expirations: Expiration[] = []
  const keys = await client.buckets.undelete(bucket, withinMs, {
    prefix,
    dryRun: isDryRun,
    expired,
    allowPublic: parsed.flag('allow-public'),
    onExpiration: (expiration) => expirations.push(expiration),
  })
  if (output.json) output.object({ bucket, keys, isDryRun, ...(expirations.length > 0 && { expirations }) })
  else if (keys.length === 0) {
    const byRules = expired
      ? []
      : await client.buckets.undelete(bucket, withinMs, { prefix, dryRun: true, expired: true, allowPublic: true })
    output.print(
      byRules.length === 0
        ? `No object of ${inOneLine(location)} was deleted within that time.`
        : `Only lifecycle rules deleted objects of ${inOneLine(location)} within that time. Add --expired to restore them.`,
    )
  } else {
    for (const key of keys) output.print(inOneLine(`${bucket}/${key}`))
    const objectsText = keys.length === 1 ? '1 file' : `${keys.length} files`
    output.print(
      isDryRun ? `${objectsText} would be restored.` : `${objectsText} ${keys.length === 1 ? 'is' : 'are'} back.`,
    )
    for (const line of describeExpirations(expirations, utcDay)) output.print(inOneLine(line))
  }
  return EXIT.ok
}
