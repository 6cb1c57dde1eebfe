module orchestrator.test/cloudnative-pg

go 1.27

require github.com/cloudnative-pg/cloudnative-pg v1.30.2
