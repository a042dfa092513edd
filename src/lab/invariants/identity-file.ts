/** Reads a simulated server's identity file, which records its own and its peers' identities. */
import { text } from '../../platform/base/index.ts'
import type { SimProcess } from '../sim/process.ts'

export const FILE = 'data/identity.json'

type Identity = {
  readonly member: string
  readonly instance: string
  readonly incarnation: string
  readonly founded: boolean
  /** True if the server joined an existing cluster, and so knows its peers from the replicated membership. */
  readonly joined: boolean
  readonly isData?: boolean
  readonly removed: boolean
  readonly lostDisk: boolean
  readonly peers: Readonly<Record<string, string>>
}

/** Returns the identity that the server last wrote, even if a fault has corrupted it since. Undefined if it has none yet. */
export function identityOf({ process }: { readonly process: Pick<SimProcess, 'disk'> }): Identity | undefined {
  const bytes = process.disk.peekAsWritten(FILE)
  return bytes === undefined ? undefined : (JSON.parse(text(bytes)) as Identity)
}
