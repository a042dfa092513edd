/** The memory that this process may use. */
import { totalmem } from 'node:os'
import process from 'node:process'

/** Without a cgroup limit, runtimes report 0, undefined or 2^64, and some lack the function. */
export const memoryLimitBytes = (): number => Math.min(process.constrainedMemory?.() || Infinity, totalmem())
