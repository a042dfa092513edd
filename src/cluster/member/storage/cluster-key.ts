/**
 * Stores the cluster key in the data directory. S3 access keys, auth tokens and offline-client tokens derive from it,
 * so it must survive restarts. A standalone server generates one at first start; servers that join later are given that
 * file.
 */
import type { Failure, Result } from '../../../platform/base/index.ts'
import { equalBytes, err, failure, hexKeyOfFile, ok, toHex, utf8 } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'

export const CLUSTER_KEY_BYTES = 32
/** The cluster key's file in the data directory, in the same hex format that `skein keygen` writes. */
export const CLUSTER_KEY_FILE = 'cluster-key'
const MAX_FILE_BYTES = 4096

export type ClusterKey = {
  readonly key: Uint8Array
  /** True if the cluster key was just generated or fetched. It must be persisted before the server serves requests. */
  readonly isNew: boolean
  /** A warning for the operator if the configured cluster key differs from the stored one. */
  readonly warning?: string
}

/** Gets the cluster key from another member. */
export type FetchKey = (done: (key: Result<Uint8Array>) => void) => void

type KeySources = {
  readonly configured: Uint8Array | undefined
  readonly accepted?: Uint8Array | undefined
  readonly fetchKey?: FetchKey | undefined
  readonly isAlone: boolean
}

/**
 * Returns the configured cluster key, else the stored one, else fetches it, or generates one for a standalone server.
 * Errors: those of the disk and `fetchKey`, identity-damaged (unreadable key), invalid-request (no key in a multi-member cluster).
 */
export function findClusterKey(
  { disk, random }: Pick<World, 'disk' | 'random'>,
  directory: string,
  { configured, accepted, fetchKey, isAlone }: KeySources,
  done: (result: Result<ClusterKey>) => void,
): void {
  const path = `${directory}/${CLUSTER_KEY_FILE}`
  disk.readWhole(path, MAX_FILE_BYTES, (read) => {
    if (!read.ok && read.error.code !== 'not-found')
      return done(configured === undefined ? read : ok(useConfigured(configured)))
    const stored = read.ok ? hexKeyOfFile(read.value) : undefined
    const isAccepted = stored !== undefined && accepted !== undefined && equalBytes(stored, accepted)
    if (configured !== undefined)
      return done(ok(useConfigured(configured, stored === undefined || isAccepted ? undefined : { path, stored })))
    if (stored !== undefined) return done(ok({ key: stored, isNew: false }))
    if (read.ok) return done(err(damaged(path)))
    if (fetchKey !== undefined) return fetchKey((key) => done(key.ok ? ok({ key: key.value, isNew: true }) : key))
    if (!isAlone) return done(err(keyMissing()))
    return done(ok({ key: random.bytes(CLUSTER_KEY_BYTES), isNew: true }))
  })
}

/** Persists a new key, readable only by its owner. */
export function saveClusterKey(
  { disk }: Pick<World, 'disk'>,
  directory: string,
  key: Uint8Array,
  done: (saved: Result<void>) => void,
): void {
  disk.replace(`${directory}/${CLUSTER_KEY_FILE}`, [utf8(`${toHex(key)}\n`)], done)
}

export const SAME_KEYS: Failure = {
  ...failure('invalid-request', 'the accepted cluster key is the one that this server signs with'),
  hint: 'A rotation first signs with the old key and accepts the new one, then swaps both.',
}

/** The error for a server of a multi-member cluster that has no key. */
export function keyMissing(): Failure {
  return {
    ...failure('invalid-request', 'a server of a cluster with several members needs the option clusterKey'),
    hint: `Give it the key of the other members. A server that started alone keeps it in its data directory, in the file ${CLUSTER_KEY_FILE}.`,
  }
}

/**
 * A configured cluster key overrides the stored one, which stays on disk so that credentials derived from it can be
 * recovered.
 */
function useConfigured(key: Uint8Array, file?: { readonly path: string; readonly stored: Uint8Array }): ClusterKey {
  if (file === undefined || equalBytes(file.stored, key)) return { key, isNew: false }
  const warning =
    `${file.path} has another cluster key than the configured one, which takes precedence: access keys, auth tokens and tokens of offline clients ` +
    'that were made with the stored key are refused. After a rotation, overwrite that file with the new key. Otherwise give its key to all servers to use them again.'
  return { key, isNew: false, warning }
}

function damaged(path: string): Failure {
  return {
    ...failure('identity-damaged', `${path} must have the cluster key, which is ${2 * CLUSTER_KEY_BYTES} hex digits`),
    hint: 'Copy that file from another server of the cluster, or from a backup. If this is the only server and there is no copy, move the file away: the server generates a new key, and access keys, auth tokens and tokens of offline clients must be reissued.',
  }
}
