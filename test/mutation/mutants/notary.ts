/** Mutants in the notary and in proof verification. Most are bugs that other systems have had. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

export const NOTARY_MUTANTS: readonly Mutant[] = [
  {
    name: 'notary-nodes-like-leaves',
    bug: 'inner nodes are hashed like leaves, so that two hashes can be passed off as a change',
    edits: [
      {
        file: 'src/ops/proof/merkle.ts',
        text: 'const NODE: Readonly<Uint8Array> = Uint8Array.of(1)',
        replacement: 'const NODE: Readonly<Uint8Array> = LEAF',
      },
    ],
    test: { file: 'src/ops/proof/merkle.test.ts', name: 'roots are the published ones' },
  },
  {
    name: 'notary-old-root-believed',
    bug: 'a verifier takes the old root from the proof, and does not compare it with its own',
    edits: [
      {
        file: 'src/ops/proof/verify.ts',
        text: '!equalBytes(roots[0], oldHead.root) || ',
        replacement: '',
      },
    ],
    test: {
      file: 'src/ops/proof/proof.test.ts',
      name: 'an extended tree verifies and a rewritten one does not, even if the notary signed both',
    },
  },
  {
    name: 'notary-begins-behind',
    bug: 'after a restart, a notary resumes after the last signed change without verifying that revision',
    edits: [
      {
        file: 'src/ops/notary/follow.ts',
        text: 'if (last > 0) await requireUnchanged',
        replacement: 'if (last < 0) await requireUnchanged',
      },
    ],
    test: {
      file: 'src/ops/notary/notary.long.test.ts',
      name: 'a different last change, or a compaction past the notary, closes the tree',
    },
  },
  {
    name: 'notary-signs-unsynced',
    bug: 'a notary signs changes that are not on its disk yet',
    edits: [
      {
        file: 'src/ops/notary/leaves.ts',
        text: 'await promisify<void>((done) => file.datasync(done))',
        replacement: '',
      },
    ],
    test: {
      file: 'src/ops/notary/notary.long.test.ts',
      name: 'all signed changes survive a crash',
    },
  },
  {
    name: 'notary-adds-twice',
    bug: 'changes that were stored without their signature on a full disk are appended again once it has space',
    edits: [
      {
        file: 'src/ops/notary/tree-store.ts',
        text: 'if (tree.size === size) {',
        replacement: 'if (tree.size >= size) {',
      },
    ],
    scenario: 'notary',
    check: 'notary',
    seeds: 10,
  },
  {
    name: 'notary-doubts-what-is-new',
    bug: 'an audit compares changes that were signed since with an earlier read',
    edits: [
      {
        file: 'src/ops/notary/audit.ts',
        text: 'const signed = journal.between(from, to)',
        replacement: 'to = journal.revision\n  const signed = journal.between(from, to)',
      },
    ],
    test: {
      file: 'src/ops/notary/notary.long.test.ts',
      name: 'changes signed during an audit are not reported as differences',
    },
  },
  {
    name: 'notary-misses-removed-key',
    bug: 'an audit passes a space from which a signed key was removed before a compaction',
    edits: [
      {
        file: 'src/ops/notary/audit-keys.ts',
        text: 'missing.set(record.keyId, signedRevision)',
        replacement: 'missing.delete(record.keyId)',
      },
    ],
    test: {
      file: 'src/ops/notary/notary.long.test.ts',
      name: 'a compaction is no failure, and hides no altered, inserted, removed, reverted or resurrected key',
    },
  },
  {
    name: 'notary-fails-over',
    bug: 'a notary’s watch reconnects by itself, so the audit is skipped',
    edits: [{ file: 'src/ops/notary/follow.ts', text: 'watched.disableFailover()', replacement: '' }],
    test: {
      file: 'src/ops/notary/notary.long.test.ts',
      name: 'a notary does not continue on a new connection without an audit',
    },
  },
]
