/** Builds the previous release ahead of the long tests, which would otherwise build it several times at once. */
import { buildOlder, PREVIOUS } from './older.testkit.ts'

buildOlder(PREVIOUS.commit)
