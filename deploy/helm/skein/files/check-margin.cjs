// Reads the JSON of skein status, and exits with 1 if a rolling update could cost a quorum. With podManagementPolicy
// Parallel the controller stops the last pod whatever the state of the others, and ignores disruption budgets.
const [text, replacedFirst] = [require('node:fs').readFileSync(0, 'utf8'), process.env.REPLACED_FIRST]
const refuse = (why) => {
  // helm rollback has no --set.
  const override = replacedFirst === 'last' ? '--no-hooks' : '--set requireFailureMargin=false, or --no-hooks'
  console.error(`${why} To go on at the risk of an outage: ${override}.`)
  process.exit(1)
}
if (text.trim() === '') refuse('The failure margin is unknown. With authentication, set userSecretName.')
const { members, away = [], diskFull = [], failureMargin } = JSON.parse(text)
if (!members.some(({ up }) => up)) refuse('No server answers.')
const failing = members.filter((member) => !member.takesPart || member.diskFull).map(({ name }) => name)
const absent = [...new Set([...failing, ...away, ...diskFull])]
const ordinal = (name) => Number(name.split('-').at(-1))
const last = Math.max(...members.map(({ name }) => ordinal(name)))
const isOnlyLast = replacedFirst === 'last' && absent.every((name) => ordinal(name) === last)
// With all servers up, waiting gains nothing: a cluster of one or two never has a margin.
const hasMargin = failureMargin.complete && failureMargin.servers > 0
if (absent.length > 0 && !hasMargin && !isOnlyLast)
  refuse(`The cluster cannot lose another server. First bring back ${absent.join(', ')}: see skein doctor.`)
