/** Mutants of the guards that must refuse when they cannot decide, and of a replaced server's reads. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const ARCHIVE = 'src/lab/scenarios/archive'
const cutOff = (name: string) => ({ file: `${ARCHIVE}/steps.long.test.ts`, name: `a replaced server that is ${name}` })
const acknowledge = (name: string) => ({ file: `${ARCHIVE}/acknowledge.long.test.ts`, name })
const ORIGIN = 'src/platform/world/node/socket-origin.ts'
const owner = (name: string) => ({ file: 'test/integration/owner.long.test.ts', name })

export const GUARD_MUTANTS: readonly Mutant[] = [
  {
    name: 'replaced-server-reads-at-once',
    bug: 'a sole voter answers reads from its own state although its archive may have another writer',
    edits: [
      {
        file: 'src/replication/replica/facade.ts',
        text: '&& isOwner(replica)',
        replacement: '&& isOwner !== undefined',
      },
    ],
    scenario: 'archive',
    check: 'replaced-reads',
    seeds: 12,
  },
  {
    name: 'local-read-outlives-owner-lease',
    bug: 'a local read leaves the expiry of the lease to the server’s thread, which a pause has stalled',
    edits: [
      {
        file: 'src/server/embedded/local-stores.ts',
        text: 'this.#wallMs() >= ownedUntilMs',
        replacement: 'this.#wallMs() < 0',
      },
    ],
    test: cutOff('paused shows no revoked session'),
  },
  {
    name: 'replaced-server-stays-ready',
    bug: 'readiness ignores the lease on the archive',
    edits: [
      {
        file: 'src/cluster/member/requests/maintenance-requests.ts',
        text: '?? Infinity) <= 0)',
        replacement: '?? Infinity) <= -Infinity)',
      },
    ],
    test: acknowledge(
      'a server that is cut off serves only stale reads, and is not ready, until it reaches the target',
    ),
  },
  {
    name: 'replaced-server-keeps-watches',
    bug: 'a watch stays on a server that will never see another write',
    edits: [{ file: 'src/ops/archive/owner-lease.ts', text: 'GRACE_MS = 1_000', replacement: 'GRACE_MS = Infinity' }],
    test: acknowledge('a watch leaves a server that may have been replaced'),
  },
  {
    name: 'unnamed-archive-admits-server-without-name',
    bug: 'a server without `handOver` matches a reservation that has no name',
    edits: [
      {
        file: 'src/ops/archive/reservation.ts',
        text: 'if (reserved === undefined ||',
        replacement: 'if (reserved === undefined || reserved.name === (own ?? UNNAMED) ||',
      },
    ],
    test: {
      file: `${ARCHIVE}/reservation.long.test.ts`,
      name: 'an archive without a name passes only to the deployment that it is released to',
    },
  },
  {
    name: 'store-of-image-opens',
    bug: 'a store that came with the image opens in production, and loses its writes at the restart',
    edits: [
      {
        file: 'src/platform/world/node/persistence.ts',
        text: '  // Nothing tells a store',
        replacement: "  if (hint !== '') return\n  // Nothing tells a store",
      },
    ],
    test: {
      file: 'test/integration/open/places.long.test.ts',
      name: 'a production store that a deploy would erase is neither created nor opened',
    },
  },
  {
    name: 'restored-directory-joins-founders',
    bug: 'one of several founders opens a directory that was restored for a single server, while the others begin an empty cluster',
    edits: [
      {
        file: 'src/cluster/member/members/identity.ts',
        text: '|| hasFounders === true',
        replacement: '|| hasFounders === undefined',
      },
    ],
    test: {
      file: 'src/cli/backup/restore-directory.long.test.ts',
      name: 'one command restores a snapshot, and the unchanged application opens it',
    },
  },
  {
    name: 'healthy-start-blames-cluster-key',
    bug: 'a server that awaits its first election tells the operator to check the cluster key',
    edits: [
      {
        file: 'src/server/embedded/ready.ts',
        text: '=== undefined ? NO_LEADER :',
        replacement: '=== undefined ? { ...NO_LEADER, hint: REFUSED_HINT } :',
      },
    ],
    test: {
      file: 'src/server/embedded/ready.test.ts',
      name: 'a start blames the cluster key only after a peer has refused',
    },
  },
  {
    name: 'root-is-owner',
    bug: 'a port forwarder that root runs makes every caller the owner',
    edits: [{ file: ORIGIN, text: 'uid === ownUser()', replacement: 'uid === 0 || uid === ownUser()' }],
    test: owner('root needs the key of another user’s server, which a command finds in --data'),
  },
  {
    name: 'unseen-user-is-owner',
    bug: 'the gate is open where the table of sockets cannot be read',
    edits: [{ file: ORIGIN, text: "push(lookUp) : done('other-user')", replacement: "push(lookUp) : done('owner')" }],
    test: {
      file: 'src/platform/world/node/socket-origin.test.ts',
      name: 'a client whose user cannot be seen is not the owner',
    },
  },
  {
    name: 'proxied-request-is-owner',
    bug: 'an HTTP request through the owner’s proxy passes for the owner’s',
    edits: [
      {
        file: 'src/api/listener/http-router.ts',
        text: 'origin.noteHeaders(request.fields)',
        replacement: 'origin.noteHeaders(new Map())',
      },
    ],
    test: owner('a call through the owner’s proxy needs the key, over HTTP and gRPC'),
  },
]
