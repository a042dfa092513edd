/** Mutants in the link between sites. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const file = 'test/integration/sites-simulation.long.test.ts'
const SIMULATION = {
  test: { file, name: 'three sites stay causally consistent and converge (SKEIN_SEED=1)' },
} as const

export const SITE_MUTANTS: readonly Mutant[] = [
  {
    name: 'site-ignores-base',
    bug: 'an agent imports a delta before the replica has what precedes it',
    edits: [{ file: 'src/ops/sites/inbox.ts', text: ' && covers(vector, header.base)', replacement: '' }],
    ...SIMULATION,
  },
  {
    name: 'site-partial-snapshot',
    bug: 'an agent takes a snapshot for complete once its last piece is there',
    edits: [
      {
        file: 'src/ops/sites/records.ts',
        text: 'if (snapshotPieces.every((piece) => piece !== undefined)) complete.push(snapshotPieces)',
        replacement: 'complete.push(snapshotPieces.filter((piece) => piece !== undefined))',
      },
      { file: 'src/ops/sites/records.ts', text: ' || last.sequence >= pieces.size', replacement: '' },
    ],
    ...SIMULATION,
  },
  {
    name: 'site-ignores-loss',
    bug: 'an agent does not notice that the other site has lost acknowledged writes',
    edits: [{ file: 'src/ops/sites/outbox.ts', text: '!covers(have, ledger.acked)', replacement: 'have.size < 0' }],
    test: { file, name: 'a site that has lost its data is refilled after it joins again' },
  },
  {
    name: 'site-no-tick-jump',
    bug: 'an agent that has lost its directory counts its ticks from zero',
    edits: [{ file: 'src/ops/sites/outbox.ts', text: 'ledger.tick = Math.max(ledger.tick, seen)', replacement: '' }],
    test: { file, name: 'an agent that has lost its directory is heard again on an old link' },
  },
  {
    name: 'site-no-marker',
    bug: 'an agent uses a replica that lacks the marker, such as a restored one',
    edits: [
      {
        file: 'src/ops/sites/replica-stream.ts',
        text: 'if (covers(vector, marker)) return vector',
        replacement: 'if (vector.size >= 0) return vector',
      },
      {
        file: 'src/ops/sites/carrier-reader.ts',
        text: '!covers(report.have, vectorOf(marker))',
        replacement: 'vectorOf(marker).size < 0',
      },
    ],
    test: { file, name: 'the values of a restored space do not leave their site' },
  },
  {
    name: 'site-echoes',
    bug: 'an agent sends back what the other site has sent',
    edits: [{ file: 'src/ops/sites/outbox.ts', text: 'spool.exported = union(spool.exported, have)', replacement: '' }],
    test: { file, name: 'a write crosses a link once: it is not echoed, and not resent in a blackout' },
  },
  {
    name: 'site-never-resends',
    bug: 'an agent does not resend a bundle that the carrier has lost',
    edits: [
      {
        file: 'src/ops/sites/outbox.ts',
        text: 'tickOf(delivery.file) < seen',
        replacement: 'tickOf(delivery.file) < 0',
      },
    ],
    test: { file, name: 'a lost bundle is resent after one round trip' },
  },
  {
    name: 'site-unread-is-healthy',
    bug: 'a link shows no lag while its agent cannot read the cluster',
    edits: [{ file: 'src/ops/sites/agent.ts', text: ' ?? unreadSinceMs', replacement: '' }],
    test: {
      file: 'test/integration/sites-spool.test.ts',
      name: 'changes count as unacknowledged for as long as the agent cannot read its cluster',
    },
  },
]
