/** Authorization mutants: privilege beyond one space, revoked auth tokens and forwarded calls. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const USERS = 'src/cluster/member/users/users.ts'
const found = (check: string, seeds: number): { scenario: string; check: string; seeds: number } => ({
  scenario: 'users',
  check,
  seeds,
})

export const USERS_MUTANTS: readonly Mutant[] = [
  {
    name: 'space-root-rules-cluster',
    bug: 'the user root of any space may change the members of the cluster',
    edits: [
      {
        file: 'src/api/etcd/authorization.ts',
        text: "return need === 'cluster' || hasUsers ? clusterUsers.refusal('root', by) : users.refusal('root', by)",
        replacement:
          "return need === 'cluster' && hasUsers ? users.refusal('root', by) : clusterUsers.refusal('root', by)",
      },
    ],
    test: {
      file: 'src/api/etcd/authorization.test.ts',
      name: 'the cluster’s root may change members, a space’s root may not',
    },
  },
  {
    name: 'space-root-defragments-all',
    bug: 'the user root of any space may defragment a whole server, which has all spaces in one file',
    edits: [
      {
        file: 'src/api/etcd/authorization.ts',
        text: "'server', ['Defragment', 'MoveLeader']",
        replacement: "'root', ['Defragment', 'MoveLeader']",
      },
    ],
    ...found('privilege-escalation', 5),
  },
  {
    name: 'writer-compares-values',
    bug: 'a transaction reveals to a write-only user whether a key has a certain value',
    edits: [
      {
        file: 'src/replication/replica/auth/authorization.ts',
        text: 'for (const keys of compare) {',
        replacement: 'for (const keys of compare.slice(compare.length)) {',
      },
    ],
    ...found('read-write-only', 5),
  },
  {
    name: 'writer-reads-available-space',
    bug: 'a write-only user of an available space can also read it',
    edits: [
      {
        file: 'src/api/etcd/authorization.ts',
        text: "[AVAILABLE_PATHS.read, 'read']",
        replacement: "[AVAILABLE_PATHS.read, 'any']",
      },
    ],
    ...found('read-write-only', 5),
  },
  {
    name: 'login-outlives-password',
    bug: 'an auth token stays valid after the password was changed, and after the user was recreated',
    edits: [
      {
        file: USERS,
        text: 'replica.auth.user(name)?.passwordRevision === passwordRevision',
        replacement: 'replica.auth.user(name) !== undefined',
      },
    ],
    ...found('token-revocation', 5),
  },
  {
    name: 'watch-outlives-login',
    bug: 'a watch continues although the auth token that opened it is no longer valid',
    edits: [
      {
        file: USERS,
        text: 'caller !== undefined && !isCurrent(caller) ? INVALID_TOKEN : undefined',
        replacement: "caller?.name === '' && !isCurrent(caller) ? INVALID_TOKEN : undefined",
      },
    ],
    ...found('token-revocation', 10),
  },
  {
    name: 'write-by-former-rights',
    bug: 'a write is applied with the permissions that its server checked, although users have changed since',
    edits: [
      {
        file: 'src/replication/replica/auth/authorization.ts',
        text: 'if (user.revision < auth.revision) {',
        replacement: 'if (user.revision < 0) {',
      },
    ],
    test: {
      file: 'src/replication/replica/auth/auth.test.ts',
      name: 'a user may do exactly what all roles together allow, at every moment and after a restart',
    },
  },
  {
    name: 'right-shortened-by-another',
    bug: 'a permission that lies within another one cuts off the rest of that range',
    edits: [
      {
        file: 'src/replication/replica/auth/permissions.ts',
        text: 'else if (endsBefore(last, range)) result',
        replacement: 'else result',
      },
    ],
    ...found('overlapping-permissions', 5),
  },
  {
    name: 'caller-is-the-server-that-passes-on',
    bug: 'a forwarded call gets the identity of the forwarding server',
    edits: [
      {
        file: USERS,
        text: "commonName === '' || metadata.has(FORWARDED_METADATA)",
        replacement: "commonName === '' || metadata.has(`${FORWARDED_METADATA}-credentials`)",
      },
    ],
    ...found('caller-identity', 5),
  },
  {
    name: 'caller-not-vouched-for',
    bug: 'a forwarding server does not pass on the name in the client’s certificate',
    edits: [
      {
        file: 'src/server/forwarding.ts',
        text: "return token === undefined ? metadata : new Map([...metadata, ['token', token]])",
        replacement: "return token === undefined ? metadata : new Map([...metadata, ['vouched', token]])",
      },
    ],
    ...found('caller-identity', 5),
  },
  {
    name: 'caller-by-certificate-alone',
    bug: 'a forwarding server vouches for the name in the certificate, although the caller has an auth token',
    edits: [
      {
        file: 'src/server/forwarding.ts',
        text: "if (metadata.has('token') || metadata.has('authorization')) return metadata",
        replacement: '',
      },
    ],
    ...found('caller-identity', 5),
  },
  {
    name: 'takeover-ignores-permissions',
    bug: 'a cluster replaces an etcd although the permissions of a role have changed there',
    edits: [
      {
        file: 'src/ops/node/follow/comparison.ts',
        text: 'map(({ key, value }) => [toHex(key), toHex(value)])',
        replacement: 'map(({ key }) => [toHex(key)])',
      },
    ],
    test: {
      file: 'src/cli/follow/cutover.long.test.ts',
      name: 'a cluster does not take over if the permissions of a role have changed at the etcd',
    },
  },
]
