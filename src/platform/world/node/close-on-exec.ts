/**
 * Sets close-on-exec on LMDB's descriptor of its data file, which LMDB omits on purpose. Otherwise every child process
 * could read and write the database, under any user id.
 */
import { fstatSync, readdirSync, statSync, type BigIntStats } from 'node:fs'
import { createRequire } from 'node:module'
import { messageOf } from '../../base/index.ts'
import type { Diagnostics } from '../index.ts'

type Ioctl = (descriptor: number, request: number) => number
type Koffi = { load(path: null): { func(declaration: string): Ioctl } }

/** Unlike fcntl's F_SETFD, this request has no variadic argument, which some ABIs pass differently. */
const FIOCLEX = process.platform === 'linux' ? 0x5451 : 0x2000_6601
const DESCRIPTORS = process.platform === 'linux' ? '/proc/self/fd' : '/dev/fd'
/** Koffi's addon without its wrapper, which has an install script and takes four times as long to load. */
const ADDON = `@koromix/koffi-${process.platform}-${process.arch}`

/** The addon is optional. Without it the server still starts, and logs that. */
export function closeOnExec(path: string, diagnostics: Diagnostics): void {
  // Bun closes the other descriptors of a child by itself.
  if ('Bun' in globalThis) return
  try {
    const ioctl = (createRequire(import.meta.url)(ADDON) as Koffi).load(null).func('int ioctl(int, unsigned long)')
    const file = statSync(path, { bigint: true })
    for (const descriptor of readdirSync(DESCRIPTORS).map(Number))
      if (refersTo(descriptor, file) && ioctl(descriptor, FIOCLEX) !== 0) throw new Error('ioctl has failed')
  } catch (error) {
    diagnostics.log('warn', 'descriptor-inheritable', { path, message: messageOf(error) })
  }
}

function refersTo(descriptor: number, file: BigIntStats): boolean {
  try {
    const { dev, ino } = fstatSync(descriptor, { bigint: true })
    return dev === file.dev && ino === file.ino
  } catch {
    // It was closed since the listing.
    return false
  }
}
