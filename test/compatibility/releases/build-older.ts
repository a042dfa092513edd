/** Builds every release ahead of the long tests, which would otherwise build the same one several times at once. */
import { buildOlder, RELEASES } from './older.testkit.ts'

for (const { commit } of RELEASES) buildOlder(commit)
