/** Mutants of encrypted backups. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const CIPHER = 'src/ops/node/targets/cipher.ts'
const TARGET = 'src/ops/backup/encrypted-target.ts'
const cipherTest = (name: string): { file: string; name: string } => ({
  file: 'src/ops/node/targets/cipher.test.ts',
  name,
})
const COMMANDS = { file: 'src/cli/backup/backup-encrypted.long.test.ts', name: 'encrypted backups' }

export const ENCRYPTION_MUTANTS: readonly Mutant[] = [
  {
    name: 'encryption-reuses-key',
    bug: 'files of one name share a key, and so their nonces',
    edits: [{ file: CIPHER, text: 'randomBytes(LABEL_AT - SALT_AT)', replacement: 'Buffer.alloc(LABEL_AT - SALT_AT)' }],
    test: cipherTest('every size survives encryption, whole or streamed, and can be told from the stored size'),
  },
  {
    name: 'encryption-reuses-nonce',
    bug: 'the nonce omits the number of the segment, so segments can be reordered',
    edits: [{ file: CIPHER, text: 'nonce.writeUIntBE(segment, 5, 6)', replacement: 'nonce.writeUIntBE(0, 5, 6)' }],
    test: cipherTest('a changed, truncated, extended or reordered file is rejected'),
  },
  {
    name: 'encryption-header-unauthenticated',
    bug: 'the key of a file depends only on its salt, so its label can be replaced',
    edits: [
      {
        file: CIPHER,
        text: "derive('file', header)",
        replacement: "derive('file', header.subarray(SALT_AT, LABEL_AT))",
      },
    ],
    test: cipherTest('a file is bound to its name and key'),
  },
  {
    name: 'encryption-ignores-label',
    bug: 'one encrypted file can stand in for another',
    edits: [{ file: CIPHER, text: 'label !== undefined && !header', replacement: "label === '' && !header" }],
    test: cipherTest('a file is bound to its name and key'),
  },
  {
    name: 'encryption-reveals-hashes',
    bug: 'pieces are named by the plain hash of their content',
    edits: [{ file: TARGET, text: '    pieceId: (bytes) => cipher.digest(bytes),\n', replacement: '' }],
    test: COMMANDS,
  },
  {
    name: 'encryption-accepts-plain-manifest',
    bug: 'a restore trusts an unencrypted manifest in an encrypted target',
    edits: [
      {
        file: TARGET,
        text: "if (isPlain) throw foreignSnapshot(name, 'is not encrypted')",
        replacement: 'if (isPlain) return bytes',
      },
    ],
    test: COMMANDS,
  },
]
