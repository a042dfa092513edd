/** Mutants of the owner's gate, and of the users that cover every space. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const GATE = 'src/server/owner-gate.ts'
const SPACE_USERS = 'src/cluster/member/users/space-users.ts'
const gateTest = (name: string) => ({ file: 'src/server/owner-gate.test.ts', name })
const usersTest = (name: string) => ({ file: 'src/cluster/member/users/space-users.long.test.ts', name })
const ONLY_OWNER = gateTest('a cluster without users serves only its owner, through any server')

export const OWNER_MUTANTS: readonly Mutant[] = [
  {
    name: 'any-key-admits',
    bug: 'the key of another cluster admits a client',
    edits: [
      { file: GATE, text: "keys.has(metadata.get(KEY_METADATA) ?? '')", replacement: 'metadata.has(KEY_METADATA)' },
    ],
    test: ONLY_OWNER,
  },
  {
    name: 'servers-send-no-key',
    bug: 'a server refuses the calls that another forwards for its owner',
    edits: [{ file: 'src/server/connection-pool.ts', text: 'clientKeyOf(clusterKey)', replacement: "''" }],
    test: ONLY_OWNER,
  },
  {
    name: 'stream-outlives-users',
    bug: 'a stream that users admitted takes new watches after they are disabled',
    edits: [{ file: GATE, text: '!state.isOwner', replacement: 'false' }],
    test: gateTest('users take the place of the gate at once, and the key names no user'),
  },
  {
    name: 'every-local-user-is-owner',
    bug: 'every user of the machine passes for the owner',
    edits: [
      {
        file: 'src/platform/world/node/socket-origin.ts',
        text: 'uid === ownUser()',
        replacement: 'uid >= 0 || uid === ownUser()',
      },
    ],
    test: { file: 'test/integration/owner.long.test.ts', name: 'another user of the machine needs the key' },
  },
  {
    name: 'write-permission-reads-values',
    bug: 'a user who may only write a space reads it through a transaction',
    edits: [
      {
        file: SPACE_USERS,
        text: "isDoKind(kind)) return ['read', 'write']",
        replacement: "isDoKind(kind)) return ['write']",
      },
    ],
    test: usersTest('the users of default cover old and new spaces, through any server'),
  },
  {
    name: 'login-to-space-counts-in-default',
    bug: 'the root of a space passes for the root of default once the space disables its users',
    edits: [{ file: SPACE_USERS, text: ' && isAsserted(vouched)', replacement: '' }],
    test: usersTest('a space with its own users ignores those of default, and its logins end with them'),
  },
  {
    name: 'closed-socket-is-root',
    bug: 'a client that closes its socket after its request passes for root',
    edits: [
      { file: 'src/platform/world/node/socket-origin.ts', text: "inode === '0' ||", replacement: "inode === '' ||" },
    ],
    test: {
      file: 'src/platform/world/node/socket-origin.test.ts',
      name: 'a client that has closed its socket is not the owner, although its row shows root',
    },
  },
  {
    name: 'duplicate-names-unreadable-key',
    bug: 'a user who may only write a space learns its keys from duplicates',
    edits: [
      { file: SPACE_USERS, text: 'error : withoutOtherKey(error)', replacement: 'withoutOtherKey(error) : error' },
    ],
    test: {
      file: 'src/cluster/member/users/space-users.long.test.ts',
      name: 'a duplicate names the other record only to a user who may read',
    },
  },
]
