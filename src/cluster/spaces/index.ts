/**
 * spaces: which servers have copies of which space. It begins, moves and ends the copies of this server as the
 * catalogue says, and puts copies and leaders where they should be. Begin with `server.ts`, which joins the parts.
 *
 * Promises: (1) a copy is noted on disk before it promises anything, and is never begun twice; (2) a copy is deleted
 * only after the home group has confirmed that it is not wanted, and in an available space only after others have
 * everything that it has; (3) a space with a majority, or with any copy if it is available, goes on while the home
 * group has none; (4) moves are small steps, which any later leader can go on with.
 * Never: knows a protocol of clients, or decides what a member is.
 * Source: ARCHITECTURE.md, "How do spaces work?" and "How do available spaces work?".
 */
export type { AvailableCopy } from './available.ts'
export { type ValueAccess, type ValueUsers, createValueUsers } from './value-users.ts'
export { type Server, openServer } from './server.ts'
export { type Spaces, unknownSpace } from './spaces.ts'
export { isWide } from './parts/wide.ts'
export type { WidePart } from './parts/wide-rights.ts'
