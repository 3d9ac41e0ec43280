// Runs the fast suites unless files are specified. test/runner runs the suites that need real
// servers.
const isNamed = process.argv.some((argument) => argument.endsWith('.test.ts'));

module.exports = {
  require: ['./test/support/typescript.cjs'],
  extension: ['ts'],
  spec: isNamed ? [] : ['test/{unit,golden,tidy}/**/*.test.ts'],
  reporter: 'test/support/reporter.cjs',
  // This timeout only detects hangs. The benchmarks measure performance.
  timeout: 120_000,
  forbidOnly: Boolean(process.env.CI),
};
