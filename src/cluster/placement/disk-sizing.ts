/**
 * How many servers the data needs. Disks may differ in size, so it matters which servers stay: data that hardly counts on
 * a large disk may fill a small one.
 */

/** `roomBytes` is what Skein uses and what is free. It is infinite if the server cannot tell. */
export type DiskUse = { readonly usedBytes: number; readonly roomBytes: number }

/** Mean shares of the disks above which the cluster grows, and up to which it may shrink. */
export const DISK = { grow: 0.7, shrink: 0.6 } as const
/** An idle cluster does not shrink if that would fill any one disk beyond this share. */
const MAX_DISK_SHARE = 0.9

/** The sum over all servers of the share of its room that each uses. */
export const sharesOf = (disks: readonly DiskUse[]): number =>
  disks.reduce((sum, { usedBytes, roomBytes }) => sum + usedBytes / roomBytes, 0)

/**
 * The fewest servers whose disks stay within the threshold. `disks` lists first the servers that would stay longest.
 * Placement balances counts, not shares, so those that stay get equal parts of the others' data.
 */
export function serversForDisks(disks: readonly DiskUse[], threshold: keyof typeof DISK): number {
  const forPresentShares = Math.ceil(sharesOf(disks) / DISK[threshold])
  if (forPresentShares > disks.length) return forPresentShares
  let movedBytes = disks.reduce((sum, { usedBytes }) => sum + usedBytes, 0)
  let [shares, sharesPerByte, leastHeadroomBytes] = [0, 0, Infinity]
  let tooFew = 0
  for (const [index, { usedBytes, roomBytes }] of disks.slice(0, -1).entries()) {
    const staying = index + 1
    movedBytes -= usedBytes
    shares += usedBytes / roomBytes
    sharesPerByte += 1 / roomBytes
    const headroomBytes = MAX_DISK_SHARE * roomBytes - usedBytes
    if (threshold === 'shrink' && headroomBytes > 0) leastHeadroomBytes = Math.min(leastHeadroomBytes, headroomBytes)
    const eachBytes = movedBytes / staying
    const isTooFull = shares + eachBytes * sharesPerByte > DISK[threshold] * staying
    if (isTooFull || eachBytes > leastHeadroomBytes) tooFew = staying
  }
  return Math.min(disks.length, tooFew + 1)
}

/** The share of the first `servers` disks that all data would take. */
export function fillOf(disks: readonly DiskUse[], servers: number): number {
  const usedBytes = disks.reduce((sum, disk) => sum + disk.usedBytes, 0)
  return usedBytes / disks.slice(0, servers).reduce((sum, { roomBytes }) => sum + roomBytes, 0)
}
