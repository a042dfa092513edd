/** Adds sample tickets, whether or not the application is running. */
import { skein } from './lib/store.ts'
import { createTicket } from './lib/tickets.ts'

await createTicket('The invoice shows the wrong address', 'We moved in March.', ['billing'])
await createTicket('The export stops at 1,000 rows', 'It worked last week.', ['bug'])
await skein.stop()
