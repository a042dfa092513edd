/** Bucket details: user permissions, versioning, lifecycle rules and damaged objects. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { formatSize } from '../../src/ops/health/index.ts'
import { describeRule, type BucketUser, type BucketVersions, type BucketCheck } from '../../src/client/index.ts'
import { Action } from './action.tsx'
import { HOME } from './cluster.ts'
import { Command } from './command.tsx'
import { Paginated } from './paginated.tsx'
import { escapeText } from './escape.ts'
import { usePage } from './page.tsx'
import { usePolledRequest } from './poll.ts'
import { count, utcDay } from './units.ts'

type About = { readonly users: readonly BucketUser[]; readonly versions: BucketVersions }

/** For how long the console's buckets keep noncurrent versions. */
export const VERSION_DAYS = 30
const PACE = { everyMs: 30_000 }
/** Maximum number of damaged objects to list. */
const MAX_DAMAGED_OBJECTS = 1_000

export function BucketDetails({
  bucket,
  onChange,
}: {
  readonly bucket: string
  readonly onChange: () => void
}): JSX.Element | null {
  const { cluster, logins } = usePage()
  const [checked, setChecked] = useState<BucketCheck>()
  const { value, refresh } = usePolledRequest<About>(
    async (signal) => {
      const { buckets } = cluster.client(HOME)
      const [users, versions] = await Promise.all([
        buckets.users(bucket, { signal }),
        buckets.versions(bucket, { signal }),
      ])
      return { users, versions }
    },
    [bucket, logins],
    PACE,
  )
  // Only the root user may read a bucket's users and versioning settings.
  if (value === undefined) return null
  const keepVersions = async (): Promise<void> => {
    await cluster.client(HOME).buckets.keepVersions(bucket, { days: VERSION_DAYS })
    refresh()
    onChange()
  }
  const check = async (): Promise<void> =>
    setChecked(await cluster.client(HOME).buckets.check({ bucket, limit: MAX_DAMAGED_OBJECTS }))
  return (
    <section class="card">
      <h2>Bucket settings</h2>
      <p>{usersIn(value.users)}</p>
      <p>{versionsIn(value.versions)}</p>
      {value.versions.rules?.map((rule) => (
        <p key={rule.id}>{escapeText(describeRule(rule, utcDay))}</p>
      ))}
      <p class="actions">
        {value.versions.state === 'never' && <Action run={keepVersions}>Keep versions for {VERSION_DAYS} days</Action>}
        <Action run={check}>Check for damaged objects</Action>
      </p>
      {checked !== undefined && <DamagedObjects checked={checked} />}
      <Command words={['bucket', 'verify', bucket]} />
    </section>
  )
}

function usersIn(users: readonly BucketUser[]): string {
  if (users.length === 0)
    return 'No user has a permission for it. Root may use it, and so may any client while the cluster has no users.'
  const each = users.map(
    ({ name, right }) => `${escapeText(name)} may ${right === 'read' ? 'read' : 'read and write'} it`,
  )
  return `${each.join(', ')}.`
}

function versionsIn({ state, days, rules }: BucketVersions): string {
  if (state === 'never') return 'Versioning is off, so overwritten and deleted objects cannot be restored.'
  const unless = rules?.some(({ noncurrentDays }) => noncurrentDays > 0) ? ', unless a rule below applies earlier' : ''
  const end = (days === undefined ? '' : ` for ${count(days, 'day')}`) + unless
  return state === 'on'
    ? `Versioning is on. Noncurrent versions are kept${end}.`
    : `Versioning is suspended. Existing noncurrent versions are kept${end}.`
}

function DamagedObjects({ checked: { files, hasMore } }: { readonly checked: BucketCheck }): JSX.Element {
  if (files.length === 0) return <p>No server knows of a damaged object.</p>
  return (
    <>
      <p class="problem">
        {hasMore ? 'More than ' : ''}
        {count(files.length, 'object')} cannot be read in full.
      </p>
      <Paginated items={files}>
        {(shown) => (
          <ul>
            {shown.map(({ key, version, lostBytes, sizeBytes }) => (
              <li key={`${key} ${version}`}>
                <bdi>{escapeText(key)}</bdi>: {formatSize(lostBytes)} of {formatSize(sizeBytes)} are missing
              </li>
            ))}
          </ul>
        )}
      </Paginated>
    </>
  )
}
