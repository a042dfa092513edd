/** Mutants in sparse links, absence marks and the limits on moves. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const LINKS = 'src/cluster/spaces/sparse-links.long.test.ts'
const ABSENCE = 'src/cluster/spaces/absence.long.test.ts'
const PLAN = 'src/cluster/placement/plan.test.ts'
const REPORTS = 'src/cluster/spaces/reports.ts'
const REPAIRED = { file: ABSENCE, name: 'every server learns that a data server is away, and the leader repairs it' }

export const SPARSE_LINK_MUTANTS: readonly Mutant[] = [
  {
    name: 'needed-link-closes',
    bug: 'a server closes the link of a visitor, which a group needs while catalogues differ',
    edits: [
      { file: 'src/cluster/member/members/sparse-links.ts', text: ', ...visitors.keys()])]', replacement: '])]' },
    ],
    test: { file: LINKS, name: 'without a home server, replicas with different catalogues link and elect' },
  },
  {
    name: 'absence-not-relayed',
    bug: 'a home server does not tell the others that it has lost a server',
    edits: [{ file: REPORTS, text: '      record(peer, true)\n', replacement: '' }],
    test: REPAIRED,
  },
  {
    name: 'marks-ignored',
    bug: 'a data server takes a marked server for running',
    edits: [{ file: 'src/cluster/spaces/member-events.ts', text: " && markOf(server) !== 'away'", replacement: '' }],
    test: REPAIRED,
  },
  {
    name: 'partners-not-asked',
    bug: 'the leader replaces a server that its partners still reach',
    edits: [{ file: REPORTS, text: "reached.has(server) ? 'partners' : 'none'", replacement: "'none'" }],
    test: { file: ABSENCE, name: 'a server that only partners reach keeps its replicas, and gets no new ones' },
  },
  {
    name: 'mark-starts-repair',
    bug: 'the leader takes a mark from before its start for a long absence',
    edits: [
      {
        file: 'src/cluster/spaces/replica-rebalancer.ts',
        text: 'awayMs: downtime.awayMs(id),',
        replacement: "awayMs: downtime.awayMs(id) + (home.marks().get(id) === 'away' ? replaceAfterMs : 0),",
      },
    ],
    test: { file: ABSENCE, name: 'a night with all servers stopped starts no repair' },
  },
  {
    name: 'move-not-counted',
    bug: 'moves of one turn do not count against the limits of their servers',
    edits: [
      {
        file: 'src/cluster/placement/plan.ts',
        text: 'limits.book(space, copies)',
        replacement: 'void [space, copies]',
      },
    ],
    test: { file: PLAN, name: 'with limits for each server, each sends two replicas and receives two' },
  },
  {
    name: 'no-brake',
    bug: 'rebalancing goes on while half of the servers are away',
    edits: [
      {
        file: 'src/cluster/placement/plan.ts',
        text: 'let isRebalancingPaused = isBraking(sites)',
        replacement: 'let isRebalancingPaused = false',
      },
    ],
    test: { file: PLAN, name: 'with over two fifths of the servers away, repairs go on and rebalancing stops' },
  },
  {
    name: 'forwarding-to-silent-replica',
    bug: 'a server forwards every call to the first listed replica, although that has stopped answering',
    edits: [
      {
        file: 'src/server/unresponsive-servers.ts',
        text: 'if (ejected.size === 0) return servers',
        replacement: 'if (ejected.size >= 0) return servers',
      },
    ],
    test: {
      file: 'src/cluster/spaces/sparse-links.long.test.ts',
      name: 'calls are forwarded past replicas that have fallen silent',
    },
  },
]
