/**
 * Detects that a process has exited. Pids are comparable only within one boot and PID namespace, which only Linux
 * identifies; elsewhere no process counts as exited.
 */
import { readFileSync, readlinkSync, statfsSync } from 'node:fs'
import type { Processes } from '../../backup/index.ts'

/** The statfs magic numbers of file systems that only one kernel writes to. NFS, SMB, FUSE and 9p are not among them. */
const LOCAL_FILE_SYSTEMS: ReadonlySet<number> = new Set([
  0xef53, // ext2, ext3, ext4
  0x58465342, // XFS
  0x9123683e, // Btrfs
  0x2fc12fc1, // ZFS
  0xf2f52010, // F2FS
  0xca451a4e, // bcachefs
  0x4d44, // FAT
  0x2011bab0, // exFAT
  0x01021994, // tmpfs
  0x794c7630, // overlayfs
])

/**
 * Identifies processes as `BOOT_NAMESPACE_PID` (boot id, PID namespace, pid), usable in file names. Tests replace
 * `typeOf`.
 */
export function processesAt(directory: string, typeOf = (path: string): number => statfsSync(path).type): Processes {
  const scope = (): string | undefined => {
    try {
      if (!LOCAL_FILE_SYSTEMS.has(typeOf(directory))) return undefined
      const boot = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()
      const [namespace] = /\d+/.exec(readlinkSync('/proc/self/ns/pid')) ?? []
      return boot === '' || namespace === undefined ? undefined : `${boot}_${namespace}_`
    } catch {
      return undefined
    }
  }
  return {
    self() {
      const ownScope = scope()
      return ownScope === undefined ? undefined : `${ownScope}${process.pid}`
    },
    hasExited(other) {
      const [, otherScope, pid] = /^(.+_)([1-9]\d*)$/.exec(other) ?? []
      if (pid === undefined || otherScope !== scope()) return false
      try {
        // Signal 0 only tests for the process. EPERM means that it exists.
        process.kill(Number(pid), 0)
        return false
      } catch (error) {
        return (error as NodeJS.ErrnoException).code === 'ESRCH'
      }
    },
  }
}
