/** Bounded staleness: a replica must have what its peers had, and what a successor of its server may have had. */
import { err, failure, ok, type Done, type Failure } from '../../platform/base/index.ts'
import type { CrdtReplica } from '../../replication/crdt/index.ts'
import type { Directory, MemberContext } from '../member/index.ts'

type FreshnessContext = Pick<MemberContext, 'world' | 'options'> & { readonly directory: Pick<Directory, 'nameOf'> }

/** How long a read waits for the archive to renew the owner lease. */
const RENEWAL_MS = 2_000

/** Errors: stale. */
export function awaitFreshness(
  { world, options, directory }: FreshnessContext,
  crdt: Pick<CrdtReplica, 'within'>,
  ms: number,
  isOpen: () => boolean,
  done: Done<void>,
): void {
  crdt.within(ms, (laggingPeers) => {
    if (laggingPeers.length > 0)
      return done(
        err(
          staleFailure(
            ms,
            laggingPeers.map((peer) => directory.nameOf(peer)),
          ),
        ),
      )
    const ownerLease = options.archiveHooks?.ownerLease
    if (ownerLease === undefined || ownerLease.stalenessMs() <= ms) return done(ok())
    return ownerLease.confirm(world.clock.monotonicMs() + RENEWAL_MS, (confirmed) =>
      done(confirmed.ok && isOpen() ? ok() : err(perhapsReplaced(ms))),
    )
  })
}

function staleFailure(ms: number, servers: readonly string[]): Failure {
  const text = `this replica may lack what ${servers.join(' and ')} had ${ms} ms ago, and could not confirm that it has caught up`
  return failure('stale', text, { servers: servers.join(',') })
}

const perhapsReplaced = (ms: number): Failure => ({
  ...failure('stale', `this server cannot tell whether another had taken over its archive ${ms} ms ago`),
  hint: 'Check the target of `backup`, or read without `atMostStaleMs`.',
})
