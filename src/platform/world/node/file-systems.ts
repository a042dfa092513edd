/**
 * Recognises network file systems. A data directory must be on a local one: LMDB maps its file into memory and relies
 * on locks, and neither is kept consistent between machines.
 */
import fs from 'node:fs'

/**
 * The statfs(2) magic numbers of network file systems on Linux. FUSE is left out, because many local file systems use
 * it as well.
 */
const NETWORK_TYPES: ReadonlyMap<number, string> = new Map([
  [0x69_69, 'NFS'],
  [0x51_7b, 'SMB'],
  [0xfe_53_4d_42, 'SMB'],
  [0xff_53_4d_42, 'CIFS'],
  [0x00_c3_64_00, 'CephFS'],
  [0x01_02_19_97, '9P'],
  [0x0b_d0_0b_d0, 'Lustre'],
  [0x47_50_46_53, 'GPFS'],
  [0x19_83_03_26, 'BeeGFS'],
  [0x53_46_41_4f, 'AFS'],
  [0x6b_41_46_53, 'AFS'],
  [0x73_75_72_45, 'Coda'],
  [0x01_16_19_70, 'GFS2'],
  [0x74_61_63_6f, 'OCFS2'],
])

/** Returns the name of a network file system by its type from `statfs`, or undefined if it is local or unknown. */
export function networkFileSystem(type: number): string | undefined {
  // The statfs magic numbers are specific to Linux. On 32-bit systems a high one is returned as a negative number.
  return process.platform === 'linux' ? NETWORK_TYPES.get(type >>> 0) : undefined
}

/**
 * Returns the name of the network file system that holds `path`, or undefined if it is local, unknown or cannot be
 * read.
 */
export async function networkFileSystemOf(path: string): Promise<string | undefined> {
  return fs.promises.statfs(path).then(
    ({ type }) => networkFileSystem(type),
    () => undefined,
  )
}
