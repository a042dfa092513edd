/** Mutants of the safe defaults of backups, restores, archives, founding and revocation. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const REVOCATION = {
  file: 'test/integration/tls.long.test.ts',
  name: 'a revocation closes open connections, at the side that listens and at the side that dials',
}

export const RECOVERY_MUTANTS: readonly Mutant[] = [
  {
    name: 'revoked-client-stays-connected',
    bug: 'a server checks a certificate only when its connection opens',
    edits: [
      {
        file: 'src/platform/world/node/listener.ts',
        text: 'credentials.closeWhenRevoked?.(socket, current().revocations)',
        replacement: 'void socket',
      },
    ],
    test: REVOCATION,
  },
  {
    name: 'revoked-server-stays-connected',
    bug: 'the side that dials keeps its connection to a revoked server',
    edits: [
      {
        file: 'src/platform/world/node/network.ts',
        text: '.closeWhenRevoked?.(connecting, revocations)',
        replacement: '',
      },
    ],
    test: REVOCATION,
  },
]
