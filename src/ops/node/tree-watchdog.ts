/**
 * A process that terminates a tree if its parent dies, even by SIGKILL. Its arguments are the tree's marker and the
 * grace period. Standard input carries the tree's root, and closes with the parent.
 */
import { text } from 'node:stream/consumers'
import { terminateTree, type ProcessTree } from './process-tree.ts'

// A service manager signals all processes of a unit, and may kill the parent later.
process.on('SIGTERM', () => undefined)

const [marker = '', graceMs] = process.argv.slice(2)
const input = await text(process.stdin)
const root = input === '' ? undefined : (JSON.parse(input) as ProcessTree['root'])
const deadlineMs = performance.now() + Number(graceMs)
await terminateTree({ marker, root }, { isOverdue: () => performance.now() >= deadlineMs })
