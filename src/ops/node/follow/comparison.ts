/**
 * Verifies before a cutover that Skein equals the etcd that it replicates: keys and history (by HashKV), leases and
 * their TTLs, users, roles and passwords. etcd must receive no writes meanwhile.
 */
import { closeSync, openSync, readSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import type { Client } from '../../../client/index.ts'
import type { HashKvResponse } from '../../../protocol/etcd/index.ts'
import { ETCD_USER, openBolt, type BoltFile, type FollowState } from '../../../protocol/wire/index.ts'
import { refuse, SkeinError, toHex } from '../../../platform/base/index.ts'
import { temporaryDirectory } from '../index.ts'
import { mayRetry } from '../../../client/index.ts'
import { leaseTimes } from '../../follow/index.ts'

export type Side = { readonly client: Client; readonly endpoints: readonly string[] }

const DIGEST_BYTES = 32
const SNAPSHOT_HINT = 'Start again with a new snapshot of the etcd. Until then nothing has changed for its clients.'

/**
 * Checks that etcd and Skein have the same HashKV at `revision`, and returns it. Undefined if either has compacted that
 * revision, or has not applied it yet.
 */
export async function compareKeys(
  etcd: Side,
  skein: Side,
  revision: number,
  { compactedRevision }: Pick<FollowState, 'compactedRevision'>,
): Promise<number | undefined> {
  const theirs = await hashAt(etcd, revision)
  if (theirs === undefined) return undefined
  // HashKV depends on the compaction revision, so first compact Skein to the same revision as etcd.
  if (theirs.compactRevision > compactedRevision)
    await skein.client.maintenance.follow({ type: 'compact', revision: theirs.compactRevision })
  const ours = await hashAt(skein, revision)
  if (ours === undefined) return undefined
  if (ours.hash === theirs.hash && ours.compactRevision === theirs.compactRevision) return ours.hash
  const numbers = `${theirs.hash} in the etcd and ${ours.hash} in Skein at revision ${revision}`
  return refuse('data-corrupt', `the keys are not equal: their checksum is ${numbers}`, SNAPSHOT_HINT)
}

/** Makes a call that goes to one member, and fails over to the next. */
async function atAnyMember<T>({ endpoints }: Side, call: (endpoint: string) => Promise<T>): Promise<T> {
  let lastError: unknown
  for (const endpoint of endpoints) {
    try {
      return await call(endpoint)
    } catch (error) {
      if (!mayRetry('idempotent', error)) throw error
      lastError = error
    }
  }
  throw lastError
}

/**
 * Fetches HashKV at `revision`. It rejects a compacted revision even if that is the latest, so then ask for revision 0
 * (latest).
 */
async function hashAt(side: Side, revision: number): Promise<HashKvResponse | undefined> {
  return atAnyMember(side, async (endpoint) => hashOfMember(side.client, endpoint, revision))
}

async function hashOfMember(client: Client, endpoint: string, revision: number): Promise<HashKvResponse | undefined> {
  try {
    return await client.maintenance.hashKv(endpoint, revision)
  } catch (error) {
    if (error instanceof SkeinError && error.code === 'future-revision') return undefined
    if (!(error instanceof SkeinError) || error.code !== 'compacted') throw error
    const newest = await client.maintenance.hashKv(endpoint, 0)
    return newest.header?.revision === revision ? newest : undefined
  }
}

/**
 * Returns the number of leases if etcd and Skein have the same ones. Undefined otherwise, as when one has just expired.
 */
export async function compareLeases(etcd: Client, { leases }: FollowState): Promise<number | undefined> {
  const nameOf = ({ id, ttl }: { readonly id: bigint; readonly ttl: number }): string => `${id.toString(16)} ${ttl}`
  const theirs = (await leaseTimes(etcd, await etcd.leases())).map(nameOf).toSorted()
  return theirs.join() === leases.map(nameOf).toSorted().join() ? theirs.length : undefined
}

/**
 * Checks that etcd and Skein have the same users and roles, and returns the user count. Only snapshots expose password
 * hashes.
 */
export async function compareUsers(etcd: Side, skein: Side): Promise<number> {
  const names = await Promise.all([etcd, skein].map(async ({ client }) => client.users.list()))
  const roles = await Promise.all([etcd, skein].map(async ({ client }) => client.users.roles.list()))
  if ([...names, ...roles].every(({ length }) => length === 0)) return 0
  const [theirs, ours] = await Promise.all(
    [etcd, skein].map(async (side) => atAnyMember(side, async (endpoint) => usersOf(side.client, endpoint))),
  )
  if (theirs === ours) return names[0]?.length ?? 0
  return refuse(
    'data-corrupt',
    'cannot cut over from the etcd: the users and roles are not equal: they have changed since the snapshot',
    SNAPSHOT_HINT,
  )
}

async function usersOf(client: Client, endpoint: string): Promise<string> {
  const { path: directory, remove } = temporaryDirectory('skein-')
  const file = openSync(join(directory, 'snapshot'), 'wx+', 0o600)
  try {
    let sizeBytes = 0
    for await (const { bytes } of client.maintenance.snapshot(endpoint, 'etcd')) sizeBytes += writeSync(file, bytes)
    const read = (offset: number, length: number): Uint8Array => {
      const bytes = new Uint8Array(length)
      readSync(file, bytes, 0, length, offset)
      return bytes
    }
    return textOf(openBolt({ sizeBytes: sizeBytes - DIGEST_BYTES, read }))
  } finally {
    closeSync(file)
    remove()
  }
}

/** Serialises auth state, users and roles in a canonical order, for comparison. */
function textOf(db: BoltFile): string {
  const enabled = [...db.pairs('auth')].filter(
    ({ key }) => toHex(key) === toHex(new TextEncoder().encode('authEnabled')),
  )
  const users = [...db.pairs('authUsers')].map(({ value }) => {
    const user = ETCD_USER.decode(value)
    return user.ok ? [user.value.name, user.value.password, user.value.roles.toSorted().join('\0')] : [toHex(value)]
  })
  const roles = [...db.pairs('authRoles')].map(({ key, value }) => [toHex(key), toHex(value)])
  return JSON.stringify([enabled.map(({ value }) => value[0] === 1), users.toSorted(byText), roles.toSorted(byText)])
}

const byText = (a: readonly string[], b: readonly string[]): number => (a.join('\0') < b.join('\0') ? -1 : 1)
