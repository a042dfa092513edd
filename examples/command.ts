/** Runs the `skein` command in this process, so that signals reach it. It exits with the command's exit code. */
export async function runCommand(args: readonly string[]): Promise<void> {
  process.argv.splice(2, Infinity, ...args)
  await import(new URL('dist/src/cli/main.js', import.meta.resolve('skein/package.json')).href)
}
