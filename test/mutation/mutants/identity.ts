/** Mutants in the checks of a server's directory and cluster, and of a client's cluster. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const OUTDATED = 'test/integration/outdated-directories.long.test.ts'
const TWO_CLUSTERS = 'test/integration/two-clusters.long.test.ts'

export const IDENTITY_MUTANTS: readonly Mutant[] = [
  {
    name: 'marks-compare-incarnations',
    bug: 'a rolled-back directory passes once it has been started often enough',
    edits: [
      {
        file: 'src/cluster/member/members/lineage.ts',
        text: 'processId === seen.processId',
        replacement: 'processId >= seen.processId',
      },
    ],
    test: {
      file: 'src/cluster/member/members/lineage.test.ts',
      name: 'a directory has all of its own marks, and none that its copy made',
    },
  },
  {
    name: 'mark-before-the-disk',
    bug: 'a server announces a mark that it could not store',
    edits: [
      {
        file: 'src/cluster/member/members/lineage-tracker.ts',
        text: 'if (!saved.ok) return done(saved)',
        replacement: '',
      },
    ],
    test: { file: OUTDATED, name: 'a restart is never taken for a copy' },
  },
  {
    name: 'mark-without-probation',
    bug: 'a copy announces a mark to the first peer that accepts it',
    edits: [
      {
        file: 'src/cluster/member/members/lineage-tracker.ts',
        text: 'const PROBATION_MS = 3_000',
        replacement: 'const PROBATION_MS = 0',
      },
    ],
    test: { file: OUTDATED, name: 'a copy that only a returning peer accepts does not turn it against the original' },
  },
  {
    name: 'copy-takes-the-connection',
    bug: 'a second process of a member replaces the connected one',
    edits: [
      {
        file: 'src/replication/transport/links.ts',
        text: 'if (equalBytes(open.process, process))',
        replacement: 'if (open.process.length === process.length)',
      },
    ],
    test: { file: OUTDATED, name: 'a fresh copy beside its original is refused' },
  },
  {
    name: 'any-dialler-stops-a-server',
    bug: 'a copied cluster stops a server of the original',
    edits: [
      {
        file: 'src/cluster/member/members/lineage.ts',
        text: '!dispute.isKnownPeer && !dispute.isEstablished',
        replacement: '!dispute.isEstablished',
      },
    ],
    test: { file: OUTDATED, name: 'a copy of the whole cluster that has run by itself stops no original' },
  },
  {
    name: 'founders-vote-unasked',
    bug: 'empty founders elect a leader before their list has answered',
    edits: [
      {
        file: 'src/cluster/member/members/peer-events.ts',
        text: ' && member.discovery.admits(frame)',
        replacement: '',
      },
    ],
    test: {
      file: TWO_CLUSTERS,
      name: 'empty founders that meet a cluster stop before they vote, and can then join it',
    },
  },
  {
    name: 'abandoned-for-ever',
    bug: 'join discards a directory that has taken writes since it met another cluster',
    edits: [
      {
        file: 'src/cluster/member/members/identity.ts',
        text: 'save({ ...kept,',
        replacement: 'save({ ...kept, isAbandoned,',
      },
    ],
    test: { file: TWO_CLUSTERS, name: 'a directory that was abandoned, and then written to, is not discarded' },
  },
  {
    name: 'addresses-not-relayed',
    bug: 'servers that know only one common peer never find each other',
    edits: [
      {
        file: 'src/cluster/member/members/peer-events.ts',
        text: 'server !== peer && address',
        replacement: 'server === peer && address',
      },
    ],
    test: { file: TWO_CLUSTERS, name: 'servers with join find each other after all have moved' },
  },
  {
    name: 'client-follows-at-a-restart',
    bug: 'a client moves to a second cluster while its own restarts',
    edits: [
      {
        file: 'src/client/rpc/cluster-choice.ts',
        text: 'isRival && mayBeRestarting ?',
        replacement: 'isRival && !mayBeRestarting ?',
      },
    ],
    test: {
      file: 'src/client/rpc/cluster-choice.test.ts',
      name: 'a client follows a rival only after a lasting silence',
    },
  },
  {
    name: 'objects-of-any-cluster',
    bug: 'client.bucket uses endpoints of another cluster',
    edits: [{ file: 'src/client/objects/requests.ts', text: 'isPinned: true', replacement: 'isPinned: false' }],
    test: { file: TWO_CLUSTERS, name: 'no client mixes two clusters' },
  },
]
