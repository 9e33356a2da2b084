# `make help` lists the targets.
SHELL := /bin/bash
.DEFAULT_GOAL := help
.PHONY: help up dist test e2e soak gen bench fmt

prepare := . .ci/prepare
DIST_PROFILE ?= release

help: ## Show this list
	@awk -F ':.*## ' '/^[a-z0-9]+:.*## / { printf "make %-6s %s\n", $$1, $$2 }' Makefile

up: ## Build and run examples/raft-cluster.yaml on this machine, with its console; the other kinds build meanwhile
	@.ci/up

dist: ## Build a release in target/dist: tarball, images, charts, install.yaml, SBOM and checksums
	@$(prepare) && quorate_packages busybox-static && \
	  cargo xtask dist --profile $(DIST_PROFILE) $(if $(REGISTRY),--registry $(REGISTRY))

test: ## Run every check and test
	@.ci/test

e2e: ## Start a real Kubernetes on this machine, test it under faults and take it down (as root)
	@.ci/e2e

soak: ## Run the long versions of `test` and `e2e`, for hours (PART=NAME for one part or step; as root)
	@.ci/soak $(PART)

gen: ## Regenerate the generated files
	@$(prepare) && cargo xtask gen

bench: ## Measure a RaftCluster of three members on this machine, in the release profile
	@$(prepare) && cargo xtask bench raft-cluster

fmt: ## Format the sources
	@cargo fmt --all
