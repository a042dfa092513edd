/** Finds what a cluster has that a backup of some of its spaces leaves out. */
import type { Client } from '../../client/index.ts'
import { SkeinError } from '../../platform/base/index.ts'
import { OBJECT_METADATA_SPACE } from '../../protocol/wire/index.ts'

/** The backup is complete by now, so a space without a quorum must not hold the command up. */
const LIMIT = { timeoutMs: 2_000 } as const
const MAX_NAMED = 5

/** Resolves with undefined if the cluster does not say, for example to this user. */
const unlessRefused = async <T>(listing: Promise<readonly T[]>): Promise<readonly T[] | undefined> =>
  listing.catch((error: unknown) => {
    if (!(error instanceof SkeinError)) throw error
    // An etcd has none.
    return error.code === 'unimplemented' ? [] : undefined
  })

/** Resolves with a phrase for each kind of data that is not in a backup of the space `only`, or of all spaces. */
export async function findOmissions(client: Client, only: string | undefined): Promise<readonly string[]> {
  const [spaces, buckets, accessKeys, users] = await Promise.all([
    only === undefined ? [] : unlessRefused(client.spaces.list({ ...LIMIT, serializable: true })),
    unlessRefused(client.buckets.list(LIMIT)),
    unlessRefused(client.accessKeys.list(LIMIT)),
    only === undefined || only === 'default' ? [] : unlessRefused(client.users.list(LIMIT)),
  ])
  const omissions: string[] = []
  if (spaces === undefined) omissions.push('any other spaces')
  else {
    const names = new Set(spaces.map(({ name, shard }) => shard?.of ?? name))
    const others = Array.from(names).filter((name) => name !== only && name !== OBJECT_METADATA_SPACE)
    if (others.length > 0) omissions.push(named('space', others))
  }
  if (users === undefined || users.length > 0) omissions.push('the users and roles of default')
  if (buckets === undefined) omissions.push('any objects')
  else if (buckets.length > 0)
    omissions.push(
      `the objects in ${named(
        'bucket',
        buckets.map(({ name }) => name),
      )}`,
    )
  if (accessKeys === undefined) omissions.push('any access keys')
  else if (accessKeys.length > 0) omissions.push('the access keys')
  return omissions
}

function named(noun: string, names: readonly string[]): string {
  const more = names.length > MAX_NAMED ? ` and ${names.length - MAX_NAMED} more` : ''
  return `the ${noun}${names.length === 1 ? '' : 's'} ${names.toSorted().slice(0, MAX_NAMED).join(', ')}${more}`
}
