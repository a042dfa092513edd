/**
 * The operator's long-running changes of membership: draining a server, and removing a member. Start with `drain.ts`.
 *
 * Guarantees: (1) each can be interrupted and run again; (2) each waits only by the World's clock, so that it also runs
 * in the simulator. Never: prints, or decides an exit code.
 */
export { allServersIn } from './all-servers.ts'
export { drainServer } from './drain.ts'
export { declareLostForRemoval, replaceLostMember } from './lost-disk.ts'
export { removeMember } from './remove.ts'
