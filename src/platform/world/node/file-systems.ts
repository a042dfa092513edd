/**
 * Classifies the place of a data directory. It must be on a local file system: LMDB maps its file into memory and relies
 * on locks, and neither is kept consistent between machines. Only what is on a list of good places is trusted.
 */
import fs from 'node:fs'
import { dirname, resolve } from 'node:path'
import type { Place } from '../index.ts'
import type { Variables } from './environment.ts'

/** The statfs(2) magic numbers of Linux's file systems for block devices. */
const DISK_TYPES: ReadonlyMap<number, string> = new Map([
  [0xef_53, 'ext4'],
  [0x58_46_53_42, 'XFS'],
  [0x91_23_68_3e, 'Btrfs'],
  [0x2f_c1_2f_c1, 'ZFS'],
  [0xf2_f5_20_10, 'F2FS'],
  [0xca_45_1a_4e, 'bcachefs'],
  [0x31_53_46_4a, 'JFS'],
  [0x24_05_19_05, 'UBIFS'],
])
/** tmpfs and ramfs. */
const MEMORY_TYPES: readonly number[] = [0x01_02_19_94, 0x85_84_58_f6]
const OVERLAY_TYPE = 0x79_4c_76_30
const UNKNOWN_TYPE = 0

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

/** A directory that does not exist yet has the place of its nearest ancestor. */
export async function placeOf(directory: string, variables: Variables = process.env): Promise<Place> {
  const path = await nearestExisting(resolve(directory))
  const [own, root] = await Promise.all([mountOf(path), mountOf('/')])
  // Elsewhere the types have no fixed numbers, and the system's own is local.
  if (process.platform !== 'linux') return { isLocal: own.type === root.type, network: undefined, ephemeral: undefined }
  const isLocal = DISK_TYPES.has(own.type) || MEMORY_TYPES.includes(own.type) || own.type === OVERLAY_TYPE
  const place = { isLocal, network: networkFileSystem(own.type) }
  if (MEMORY_TYPES.includes(own.type)) return { ...place, ephemeral: 'in memory' }
  // A sandbox's permissions may hide the root. A volume is then known only by a type that no container's layer has.
  const isLayerType = own.type === UNKNOWN_TYPE || own.type === OVERLAY_TYPE
  const hasDiskAsLayer = ['FLY_MACHINE_ID', 'DYNO', 'LAMBDA_TASK_ROOT'].some((name) => variables[name] !== undefined)
  if ((root.device === undefined || root.type === UNKNOWN_TYPE) && (isLayerType || hasDiskAsLayer))
    return { ...place, ephemeral: "perhaps in a container's own layer (let this process stat and statfs /)" }
  // Dokku sets this variable too, and has volumes. Heroku mounts its ephemeral disk at /app.
  const isOnDyno =
    variables['DYNO'] !== undefined && [root, await mountOf('/app')].some(({ device }) => device === own.device)
  if (isOnDyno) return { ...place, ephemeral: 'on the file system of a dyno' }
  // Lambda mounts its ephemeral disk at /tmp. Its base images set this variable elsewhere too, where they have volumes.
  const isOnLambda =
    variables['LAMBDA_TASK_ROOT'] !== undefined &&
    [root, await mountOf('/tmp')].some(({ device }) => device === own.device)
  if (isOnLambda) return { ...place, ephemeral: 'on the file system of a Lambda function' }
  if (own.device === root.device && !isPersistentRoot(own.type, variables))
    return { ...place, ephemeral: "in the container's own layer" }
  const mounts = await fs.promises.readFile('/proc/self/mountinfo', 'utf8').catch(() => undefined)
  if (mounts === undefined && variables['KUBERNETES_SERVICE_HOST'] !== undefined)
    return { ...place, ephemeral: 'perhaps in an emptyDir (let this process read /proc/self/mountinfo)' }
  return { ...place, ephemeral: isEmptyDir(path, mounts ?? '') ? 'in an emptyDir' : undefined }
}

function isPersistentRoot(type: number, variables: Variables): boolean {
  const name = DISK_TYPES.get(type)
  if (name === undefined || variables['FLY_MACHINE_ID'] !== undefined) return false
  // On these, a container's layer is a snapshot instead of an overlay.
  const mayBeLayer = name === 'Btrfs' || name === 'ZFS'
  return !mayBeLayer || !['/.dockerenv', '/run/.containerenv'].some((marker) => fs.existsSync(marker))
}

/** Kubernetes deletes such a volume with its pod. */
function isEmptyDir(path: string, mounts: string): boolean {
  let nearest = { root: '', point: '' }
  for (const line of mounts.split('\n')) {
    const [root = '', point = ''] = line.split(' ').slice(3)
    if (`${path}/`.startsWith(`${point}/`) && point.length >= nearest.point.length) nearest = { root, point }
  }
  return nearest.root.includes('/kubernetes.io~empty-dir/')
}

async function mountOf(path: string): Promise<{ readonly type: number; readonly device: number | undefined }> {
  const [system, stats] = await Promise.all([
    fs.promises.statfs(path).catch(() => undefined),
    fs.promises.stat(path).catch(() => undefined),
  ])
  return { type: (system?.type ?? UNKNOWN_TYPE) >>> 0, device: stats?.dev }
}

async function nearestExisting(path: string): Promise<string> {
  return fs.promises.realpath(path).catch(async () => (dirname(path) === path ? path : nearestExisting(dirname(path))))
}
