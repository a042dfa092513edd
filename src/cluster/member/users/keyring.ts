/**
 * A server's cluster keys. It signs with one, and during a rotation also accepts what a second has signed. A cluster
 * works as long as every member accepts every member's signing key.
 *
 * The keys never change while a server runs: only a restart ends the peer sessions and cached tokens of a retired one.
 */
import type { MemberOptions } from '../types.ts'

/** The kinds of credential that clients hold. A metric label. */
type Credential = 'token' | 'offline-token' | 's3'

export type Keyring = {
  readonly signing: Uint8Array
  readonly accepted: Uint8Array | undefined
  /** The signing key first. */
  readonly all: readonly Uint8Array[]
  /** How often only the accepted key has verified a credential. */
  readonly acceptedUses: Record<Credential, number>
  verify(credential: Credential, isSignedBy: (key: Uint8Array) => boolean): boolean
}

export function createKeyring(options: Pick<MemberOptions, 'clusterKey' | 'acceptClusterKey'>): Keyring {
  const { clusterKey: signing, acceptClusterKey: accepted } = options
  const acceptedUses = { token: 0, 'offline-token': 0, s3: 0 }
  return {
    signing,
    accepted,
    all: accepted === undefined ? [signing] : [signing, accepted],
    acceptedUses,
    verify(credential, isSignedBy) {
      if (isSignedBy(signing)) return true
      if (accepted === undefined || !isSignedBy(accepted)) return false
      acceptedUses[credential]++
      return true
    },
  }
}
